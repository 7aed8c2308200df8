# src/plugin: loads plugins, and implements their interface; a part of vibemqd
PLUGIN_HOST_SOURCES = \
	src/plugin/abi3.c src/plugin/abi3.h \
	src/plugin/deprecated.c src/plugin/deprecated.h \
	src/plugin/own.c src/plugin/own.h \
	src/plugin/plugin.c src/plugin/plugin.h \
	src/plugin/plugin_api.c src/plugin/property_api.c
