# SPDX-License-Identifier: Apache-2.0
"""supervisor - the parts of the command mosquitto

main.py starts and reloads. Its input is arguments.py, variables.py and original.py, the mosquitto.conf. It becomes the
user of account.py, lets settings.py write vibemqd's configuration into the folder of runtime.py, and runs the broker
with process.py. storage.py finds the journal's folder, and at the first start fills it with database.py; in a
cluster, rollcall.py chooses the one node that does so. All of them tell log.py what happens.

Tests run it outside a container: VIBEMQ_MOSQUITTO_ROOT is the folder that has mosquitto/data and etc/vibemq/conf.d,
RUNTIME_DIRECTORY is the folder of runtime.py, and PATH leads to vibemqd and vibemq-journal.
"""
