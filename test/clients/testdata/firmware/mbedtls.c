// A device with mbedTLS that verifies the IP address which it dials.
#include <mbedtls/ssl.h>

#include "device.h"

static int draw(void *unused, unsigned char *bytes, size_t size) { return getentropy(bytes, size); }

int main(int argc, char **argv) {
	struct file der = load("ca.der"), packets = load("packets");
	mbedtls_x509_crt authority;
	mbedtls_x509_crt_init(&authority);
	check("authority", mbedtls_x509_crt_parse_der(&authority, der.bytes, der.size));

	mbedtls_ssl_config config;
	mbedtls_ssl_config_init(&config);
	check("defaults", mbedtls_ssl_config_defaults(&config, MBEDTLS_SSL_IS_CLIENT, MBEDTLS_SSL_TRANSPORT_STREAM, MBEDTLS_SSL_PRESET_DEFAULT));
	mbedtls_ssl_conf_authmode(&config, MBEDTLS_SSL_VERIFY_REQUIRED);
	mbedtls_ssl_conf_ca_chain(&config, &authority, NULL);
	mbedtls_ssl_conf_rng(&config, draw, NULL);

	struct line line = dial(argv);
	mbedtls_ssl_context tls;
	mbedtls_ssl_init(&tls);
	check("setup", mbedtls_ssl_setup(&tls, &config));
	check("host", mbedtls_ssl_set_hostname(&tls, argv[1]));
	mbedtls_ssl_set_bio(&tls, &line, transmit, receive, NULL);
	check("handshake", mbedtls_ssl_handshake(&tls));
	puts(mbedtls_ssl_get_ciphersuite(&tls));

	check("write", mbedtls_ssl_write(&tls, packets.bytes, packets.size) != (int)packets.size);
	for (int left = atoi(argv[4]); left > 0; left--) {
		unsigned char byte;
		check("read", mbedtls_ssl_read(&tls, &byte, 1) != 1);
	}
}
