# contrib/helm: the chart, and the tests that need Kubernetes or Docker
EXTRA_DIST += tests/contrib/compose.py tests/lib/coordinated.py tests/lib/etcd.py
EXTRA_DIST += tests/kubernetes/api_server.py tests/kubernetes/chart.py tests/kubernetes/pod.py
EXTRA_DIST += \
	contrib/helm/vibemq/Chart.yaml \
	contrib/helm/vibemq/files/alerts.yaml \
	contrib/helm/vibemq/templates/NOTES.txt \
	contrib/helm/vibemq/templates/_config.tpl \
	contrib/helm/vibemq/templates/_helpers.tpl \
	contrib/helm/vibemq/templates/configmap.yaml \
	contrib/helm/vibemq/templates/ingress.yaml \
	contrib/helm/vibemq/templates/monitoring.yaml \
	contrib/helm/vibemq/templates/policies.yaml \
	contrib/helm/vibemq/templates/rbac.yaml \
	contrib/helm/vibemq/templates/secrets.yaml \
	contrib/helm/vibemq/templates/services.yaml \
	contrib/helm/vibemq/templates/statefulset.yaml \
	contrib/helm/vibemq/values.schema.json \
	contrib/helm/vibemq/values.yaml
