# contrib/docker/mosquitto: the image vibemq:mosquitto. `./dev compose` runs move_in.py, which needs Docker.
EXTRA_DIST += \
	contrib/docker/mosquitto/compose.yaml \
	contrib/docker/mosquitto/docker-entrypoint.sh \
	contrib/docker/mosquitto/mosquitto \
	contrib/docker/mosquitto/mosquitto-no-auth.conf \
	contrib/docker/mosquitto/mosquitto.conf \
	contrib/docker/mosquitto/mosquitto_passwd \
	contrib/docker/mosquitto/supervisor/__init__.py \
	contrib/docker/mosquitto/supervisor/account.py \
	contrib/docker/mosquitto/supervisor/arguments.py \
	contrib/docker/mosquitto/supervisor/database.py \
	contrib/docker/mosquitto/supervisor/log.py \
	contrib/docker/mosquitto/supervisor/main.py \
	contrib/docker/mosquitto/supervisor/original.py \
	contrib/docker/mosquitto/supervisor/process.py \
	contrib/docker/mosquitto/supervisor/rollcall.py \
	contrib/docker/mosquitto/supervisor/runtime.py \
	contrib/docker/mosquitto/supervisor/settings.py \
	contrib/docker/mosquitto/supervisor/storage.py \
	contrib/docker/mosquitto/supervisor/variables.py \
	tests/contrib/mosquitto_container.py \
	tests/contrib/move_in.py
