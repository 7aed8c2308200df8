# man: all manual pages
dist_man_MANS += \
	man/vibemq-bench.1 \
	man/vibemq-journal.1 \
	man/vibemq-passwd.1 \
	man/vibemq_plugin.3 \
	man/vibemqctl.1 \
	man/vibemqd.yaml.5 \
	man/vibemq-auth.7 \
	man/vibemq-auth-http.7 \
	man/vibemq-auth-postgresql.7 \
	man/vibemq-bridge.7 \
	man/vibemq-cluster.7 \
	man/vibemq-control.7 \
	man/vibemq-counters.7 \
	man/vibemq-export.7 \
	man/vibemq-emqx-api.7 \
	man/vibemq-http.7 \
	man/vibemq-persist.7 \
	man/vibemq-receipts.7 \
	man/vibemq-sparkplug.7 \
	man/vibemqd.8
