# tests/clients: clients of other makes; each is skipped, with the reason, where it is not installed
EXTRA_DIST += tests/clients/browser/mqtt.js
EXTRA_DIST += tests/clients/browser/page.html
EXTRA_DIST += tests/clients/browser/page.js
EXTRA_DIST += tests/clients/numbers-mosquitto.c
EXTRA_DIST += tests/clients/numbers-node.js
EXTRA_DIST += tests/clients/numbers-paho.c
EXTRA_DIST += tests/clients/numbers-python.py
EXTRA_DIST += tests/clients/numbers.h
EXTRA_DIST += tests/clients/paho-python.py

# What with_paho.py runs; it is no test by itself.
if HAVE_PAHO
check_DATA += tests/clients/paho-c$(EXEEXT)
EXTRA_PROGRAMS += tests/clients/paho-c
tests_clients_paho_c_LDADD = $(GLIB_LIBS) $(PAHO_LIBS)
endif
