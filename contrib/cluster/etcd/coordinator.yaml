# compose.etcd.yaml puts this into the folder conf.d of each node.
plugins:
  - name: cluster
    coordinator: etcd
    etcd:
      endpoints: [http://etcd:2379]
