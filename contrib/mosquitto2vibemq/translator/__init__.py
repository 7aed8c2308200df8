# SPDX-License-Identifier: Apache-2.0
"""translator - the parts of mosquitto2vibemq

reading.py makes lines of the files. conversion.py gives each line to the part that it belongs to: broker.py,
listeners.py, security.py or bridges.py. These convert with values.py, and tell report.py what differs.
output.py writes YAML.
"""
