// What the two TLS devices share. Their arguments are ADDRESS PORT SECONDS BYTES.
//
// A device trusts ca.der, and lets its handshake take so many seconds. It sends the file packets, and succeeds when so many
// bytes have come back.
#include <arpa/inet.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

static void check(const char *step, int error) {
	if (error != 0) {
		fprintf(stderr, "%s: error %d\n", step, error);
		exit(1);
	}
}

struct file {
	unsigned char bytes[4096];
	size_t size;
};

static struct file load(const char *name) {
	struct file file;
	FILE *stream = fopen(name, "rb");
	check(name, stream == NULL);
	file.size = fread(file.bytes, 1, sizeof file.bytes, stream);
	fclose(stream);
	return file;
}

struct line {
	int socket;
	int delay_seconds;
};

static struct line dial(char **argv) {
	struct sockaddr_in to = {.sin_family = AF_INET, .sin_port = htons(atoi(argv[2])), .sin_addr.s_addr = inet_addr(argv[1])};
	struct line line = {.socket = socket(AF_INET, SOCK_STREAM, 0), .delay_seconds = atoi(argv[3])};
	check("connect", connect(line.socket, (struct sockaddr *)&to, sizeof to));
	return line;
}

static int receive(void *context, unsigned char *bytes, size_t size) {
	struct line *line = context;
	sleep(line->delay_seconds);
	line->delay_seconds = 0;
	int count = read(line->socket, bytes, size);
	return count > 0 ? count : -1;
}

static int transmit(void *context, const unsigned char *bytes, size_t size) {
	struct line *line = context;
	return write(line->socket, bytes, size);
}
