# The options of the other coordinators, as sections of the plugin cluster. The test fills in @NAMES@.
etcd: {endpoints: ["https://@CLOSED@"], key: map, user: a, password_file: "@DIR@/token", ca_file: "@DIR@/ca.pem",
       cert_file: "@DIR@/server.pem", key_file: "@DIR@/server.key", timeout: 2s}
kubernetes: {config_map: map, namespace: a, api_server: "https://@CLOSED@", token_file: "@DIR@/token",
             ca_file: "@DIR@/ca.pem", timeout: 2s}
