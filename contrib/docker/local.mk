# contrib/docker: the image vibemq. `./dev compose` runs image.py, which needs Docker.
EXTRA_DIST += contrib/docker/rebalance contrib/docker/start tests/contrib/image.py
