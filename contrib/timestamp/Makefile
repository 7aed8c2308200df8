# SPDX-License-Identifier: Apache-2.0
# Builds timestamp.so for the installed broker. If that was built with sanitizers, set SANITIZE to the same
# options.
PKG_CONFIG ?= pkg-config
CFLAGS ?= -O2 -g
SANITIZE =

VIBEMQ_CFLAGS := $(shell $(PKG_CONFIG) --cflags vibemq)
VIBEMQ_LIBS := $(shell $(PKG_CONFIG) --libs vibemq)
PLUGINDIR := $(shell $(PKG_CONFIG) --variable=plugindir vibemq)

timestamp.so: timestamp.c
	$(CC) -std=c11 -Wall -Wextra -fPIC -fvisibility=hidden $(CPPFLAGS) $(CFLAGS) $(SANITIZE) \
		$(VIBEMQ_CFLAGS) -shared -o $@ timestamp.c $(LDFLAGS) $(VIBEMQ_LIBS)

install: timestamp.so
	install -d '$(DESTDIR)$(PLUGINDIR)'
	install -m 644 timestamp.so '$(DESTDIR)$(PLUGINDIR)'

clean:
	rm -f timestamp.so

.PHONY: install clean
