// SPDX-License-Identifier: Apache-2.0
// numbers-node.js - the program of outages.py, with MQTT.js
/* eslint-env node */
const mqtt = require("mqtt");
const readline = require("readline");

const [port, name, level] = process.argv.slice(2);
const say = (event, n = 0) => console.log(JSON.stringify({event, n}));

const client = mqtt.connect(`mqtt://127.0.0.1:${port}`, {
	clientId: name,
	username: name,
	password: "secret",
	protocolVersion: Number(level),
	clean: false,
	resubscribe: false,
	properties: {sessionExpiryInterval: 3600},
});

client.on("connect", () => say("connected"));
client.once("connect", () => client.subscribe(`${name}/#`, {qos: 2}, () => say("subscribed")));
client.on("message", (topic, payload) => say("received", Number(payload)));
client.on("error", (error) => say("error", error.code));

// If the connection closes while the library resends, it gives newer messages back.
function publish(topic, qos, n) {
	client.publish(topic, n, {qos}, (error) => {
		if (error && error.message === "Connection closed")
			setImmediate(publish, topic, qos, n);
	});
}

readline.createInterface({input: process.stdin}).on("line", (line) => {
	const [topic, qos, n] = line.split(" ");

	publish(topic, Number(qos), n);
	say("accepted", Number(n));
});
