# SPDX-License-Identifier: Apache-2.0
# Builds validate.so for the installed broker. If that was built with sanitizers, set SANITIZE to the same
# options.
PKG_CONFIG ?= pkg-config
CFLAGS ?= -O2 -g
SANITIZE =

VIBEMQ_CFLAGS := $(shell $(PKG_CONFIG) --cflags vibemq)
VIBEMQ_LIBS := $(shell $(PKG_CONFIG) --libs vibemq)
PLUGINDIR := $(shell $(PKG_CONFIG) --variable=plugindir vibemq)

validate.so: validate.c
	$(CC) -std=c11 -Wall -Wextra -fPIC -fvisibility=hidden $(CPPFLAGS) $(CFLAGS) $(SANITIZE) \
		$(VIBEMQ_CFLAGS) -shared -o $@ validate.c $(LDFLAGS) $(VIBEMQ_LIBS)

install: validate.so
	install -d '$(DESTDIR)$(PLUGINDIR)'
	install -m 644 validate.so '$(DESTDIR)$(PLUGINDIR)'

clean:
	rm -f validate.so

.PHONY: install clean
