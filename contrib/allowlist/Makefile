# SPDX-License-Identifier: Apache-2.0
# Builds allowlist.so for the installed broker. If that was built with sanitizers, set SANITIZE to the same
# options.
PKG_CONFIG ?= pkg-config
CFLAGS ?= -O2 -g
SANITIZE =

VIBEMQ_CFLAGS := $(shell $(PKG_CONFIG) --cflags vibemq gio-2.0)
VIBEMQ_LIBS := $(shell $(PKG_CONFIG) --libs vibemq gio-2.0)
PLUGINDIR := $(shell $(PKG_CONFIG) --variable=plugindir vibemq)

allowlist.so: allowlist.c
	$(CC) -std=c11 -Wall -Wextra -fPIC -fvisibility=hidden $(CPPFLAGS) $(CFLAGS) $(SANITIZE) \
		$(VIBEMQ_CFLAGS) -shared -o $@ allowlist.c $(LDFLAGS) $(VIBEMQ_LIBS)

install: allowlist.so
	install -d '$(DESTDIR)$(PLUGINDIR)'
	install -m 644 allowlist.so '$(DESTDIR)$(PLUGINDIR)'

clean:
	rm -f allowlist.so

.PHONY: install clean
