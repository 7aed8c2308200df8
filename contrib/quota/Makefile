# SPDX-License-Identifier: Apache-2.0
# Builds quota.so for the installed broker. If that was built with sanitizers, set SANITIZE to the same
# options.
PKG_CONFIG ?= pkg-config
CFLAGS ?= -O2 -g
SANITIZE =

VIBEMQ_CFLAGS := $(shell $(PKG_CONFIG) --cflags vibemq)
VIBEMQ_LIBS := $(shell $(PKG_CONFIG) --libs vibemq)
PLUGINDIR := $(shell $(PKG_CONFIG) --variable=plugindir vibemq)

quota.so: quota.c
	$(CC) -std=c11 -Wall -Wextra -fPIC -fvisibility=hidden $(CPPFLAGS) $(CFLAGS) $(SANITIZE) \
		$(VIBEMQ_CFLAGS) -shared -o $@ quota.c $(LDFLAGS) $(VIBEMQ_LIBS)

install: quota.so
	install -d '$(DESTDIR)$(PLUGINDIR)'
	install -m 644 quota.so '$(DESTDIR)$(PLUGINDIR)'

clean:
	rm -f quota.so

.PHONY: install clean
