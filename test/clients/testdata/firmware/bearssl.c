// A device with BearSSL and a receive buffer of 1 KiB, as on an ESP8266.
#include <bearssl.h>

#include "device.h"

enum { record_bytes = 1024, overhead_bytes = BR_SSL_BUFSIZE_INPUT - 16384 };

static void append(void *context, const void *bytes, size_t size) {
	struct file *name = context;
	memcpy(name->bytes + name->size, bytes, size);
	name->size += size;
}

int main(int argc, char **argv) {
	struct file der = load("ca.der"), packets = load("packets"), name = {.size = 0};
	br_x509_decoder_context decoder;
	br_x509_decoder_init(&decoder, append, &name);
	br_x509_decoder_push(&decoder, der.bytes, der.size);
	check("authority", br_x509_decoder_last_error(&decoder));
	br_x509_trust_anchor authority = {.dn = {name.bytes, name.size}, .flags = BR_X509_TA_CA, .pkey = *br_x509_decoder_get_pkey(&decoder)};

	br_ssl_client_context client;
	br_x509_minimal_context verifier;
	unsigned char in[record_bytes + overhead_bytes], out[sizeof in];
	br_ssl_client_init_full(&client, &verifier, &authority, 1);
	br_ssl_engine_set_buffers_bidi(&client.eng, in, sizeof in, out, sizeof out);
	check("reset", !br_ssl_client_reset(&client, argv[1], 0));

	struct line line = dial(argv);
	br_sslio_context io;
	br_sslio_init(&io, &client.eng, receive, &line, transmit, &line);
	int failed = br_sslio_write_all(&io, packets.bytes, packets.size) || br_sslio_flush(&io);
	for (int left = atoi(argv[4]); left > 0 && !failed; left--) {
		unsigned char byte;
		failed = br_sslio_read_all(&io, &byte, 1);
	}
	check("TLS", br_ssl_engine_last_error(&client.eng));
	return failed;
}
