# Functions for a machine that moves from Debian's Mosquitto, whose package is unpacked in /mosquitto.
PATH=$PATH:/mosquitto/usr/bin
packaged_unit=/usr/local/lib/systemd/system/mosquitto.service

# as_pump PROGRAM HOST ARGUMENT...: runs a client of Mosquitto over TLS.
as_pump() { "$1" -h "$2" -p 8883 --cafile /shared/broker.pem --insecure -u pump -P secret -q 1 "${@:3}"; }

# start_mosquitto: leaves the broker running under its own unit, with a retained and a queued message.
start_mosquitto() (
	systemd-sysusers --inline 'u mosquitto -'
	install -d -o mosquitto /var/lib/mosquitto
	sed 's|/usr/sbin|/mosquitto&|' /mosquitto/lib/systemd/system/mosquitto.service | install -D -m 644 /dev/stdin $packaged_unit
	cp -r /mosquitto/etc/mosquitto /etc
	cd /etc/mosquitto
	openssl req -config /dev/null -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=broker -days 365 \
		-keyout certs/broker.key -out certs/broker.pem
	cp certs/broker.pem /shared
	mosquitto_passwd -c -b passwd pump secret
	echo 'pattern readwrite %u/#' >acl
	printf '%s\n' "password_file $PWD/passwd" "acl_file $PWD/acl" 'listener 1883' \
		'listener 8883' "certfile $PWD/certs/broker.pem" "keyfile $PWD/certs/broker.key" >conf.d/site.conf
	chown mosquitto:mosquitto passwd acl certs/broker.key
	chmod 600 passwd acl certs/broker.key
	systemctl enable --now mosquitto
	systemctl restart mosquitto # it saves its first database
	as_pump mosquitto_sub 127.0.0.1 -c -i pump -t pump/orders -E
	as_pump mosquitto_pub 127.0.0.1 -t pump/orders -m queued
	as_pump mosquitto_pub 127.0.0.1 -t pump/state -m retained -r
)

# Each of these takes a host.
has_queued() { [ "$(as_pump mosquitto_sub "$1" -c -i pump -t pump/other -C 1 -W 90)" = queued ]; }
has_retained() { [ "$(as_pump mosquitto_sub "$1" -t '#' -C 1 -W 90)" = retained ]; }
admits_valve() { mosquitto_pub -h "$1" -u valve -P new -q 1 -t valve/state -m open; }
