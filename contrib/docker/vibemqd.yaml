# The configuration of the image. The broker accepts clients from outside the container; `docker run -p`
# decides which addresses of the host lead to it. To change other options, mount your own file here.
listeners:
  - address: 0.0.0.0:1883
    # true admits everybody. With false, the entry point adds the plugin auth. Without the variable, a file in
    # conf.d has to add it.
    allow_anonymous: ${VIBEMQ_ALLOW_ANONYMOUS:-}
plugins:
  - name: persist # in the volume /var/lib/vibemq
  # The console, on the loopback address of the container. For `docker run -p 127.0.0.1:9883:9883`, mount a
  # file with a token, and set VIBEMQ__PLUGINS__HTTP__TOKEN_FILE to its path and
  # VIBEMQ__PLUGINS__HTTP__ADDRESS to 0.0.0.0:9883.
  - name: http
