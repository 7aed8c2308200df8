# SPDX-License-Identifier: Apache-2.0
# Builds inbox.so for the installed broker. If that was built with sanitizers, set SANITIZE to the same
# options.
PKG_CONFIG ?= pkg-config
CFLAGS ?= -O2 -g
SANITIZE =

VIBEMQ_CFLAGS := $(shell $(PKG_CONFIG) --cflags vibemq)
VIBEMQ_LIBS := $(shell $(PKG_CONFIG) --libs vibemq)
PLUGINDIR := $(shell $(PKG_CONFIG) --variable=plugindir vibemq)

inbox.so: inbox.c
	$(CC) -std=c11 -Wall -Wextra -fPIC -fvisibility=hidden $(CPPFLAGS) $(CFLAGS) $(SANITIZE) \
		$(VIBEMQ_CFLAGS) -shared -o $@ inbox.c $(LDFLAGS) $(VIBEMQ_LIBS)

install: inbox.so
	install -d '$(DESTDIR)$(PLUGINDIR)'
	install -m 644 inbox.so '$(DESTDIR)$(PLUGINDIR)'

clean:
	rm -f inbox.so

.PHONY: install clean
