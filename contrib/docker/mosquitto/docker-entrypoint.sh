#!/bin/sh
# docker-entrypoint.sh - runs the command of the container; Compose files call it by this name
#
# The command mosquitto prepares its folders itself, so it also works if this file is replaced.
case ${1:-} in
-*) set -- mosquitto "$@" ;;
esac
exec "$@"
