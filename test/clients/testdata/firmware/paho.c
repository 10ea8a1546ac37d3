// Paho for C, which subscribes to state/# and waits for its messages. The arguments are URL USER PASSWORD MESSAGES.
#include <MQTTClient.h>

#include "device.h"

int main(int argc, char **argv) {
	MQTTClient client;
	MQTTClient_connectOptions options = MQTTClient_connectOptions_initializer;
	options.username = argv[2];
	options.password = argv[3];
	options.keepAliveInterval = 600; // the response to a ping would end a stall
	check("create", MQTTClient_create(&client, argv[1], "paho", MQTTCLIENT_PERSISTENCE_NONE, NULL));
	check("connect", MQTTClient_connect(client, &options));
	check("subscribe", MQTTClient_subscribe(client, "state/#", 0));
	for (int left = atoi(argv[4]); left > 0; left--) {
		char *topic;
		int topic_bytes;
		MQTTClient_message *message = NULL;
		check("receive", MQTTClient_receive(client, &topic, &topic_bytes, &message, 60000));
		check("missing messages", message == NULL ? left : 0);
	}
}
