package main

import (
	"bytes"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/x509"
	"math/big"
	"testing"
)

func TestACertificateMayHaveANegativeSerialNumber(t *testing.T) {
	key := ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize))
	template := &x509.Certificate{SerialNumber: big.NewInt(0x7f1234)}
	der, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	if err != nil {
		t.Fatal(err)
	}
	negative := bytes.Replace(der, []byte{0x7f, 0x12, 0x34}, []byte{0x80, 0x12, 0x34}, 1) // Go does not create such a number
	certificate, err := x509.ParseCertificate(negative)
	if err != nil || certificate.SerialNumber.Sign() >= 0 {
		t.Errorf("no negative number was read: %v", err)
	}
}
