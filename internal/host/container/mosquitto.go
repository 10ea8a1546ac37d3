package container

import (
	"os"
	"path/filepath"
	"regexp"
)

// Root is the root of the image's file system. It is a variable for the tests.
var Root = "/"

// MosquittoFile returns the configuration that the image eclipse-mosquitto reads without a command.
func MosquittoFile() string { return filepath.Join(Root, "mosquitto/config/mosquitto.conf") }

// otherPlaces has the most likely one first.
var otherPlaces = []string{
	"mosquitto/config/*.conf", "mosquitto/config/*", "mosquitto/*.conf", "etc/mosquitto/*.conf", "mosquitto.conf", "mosquitto/config/*/*.conf",
}

// accessKeys finds the lines by which a file of Mosquitto decides who gets in.
var accessKeys = regexp.MustCompile(`(?m)^[ \t]*(listener|allow_anonymous|password_file|acl_file|include_dir)[ \t]`)

const maxFileBytes = 1 << 20

// OtherMosquittoFile returns a mounted file that seems to be a configuration of Mosquitto, or "". The caller has not found MosquittoFile.
func OtherMosquittoFile() string {
	for _, pattern := range otherPlaces {
		paths, _ := filepath.Glob(filepath.Join(Root, pattern)) // the patterns are valid
		for _, path := range paths {
			if isMosquittoFile(path) {
				return path
			}
		}
	}
	return ""
}

func isMosquittoFile(path string) bool {
	info, err := os.Stat(path)
	switch {
	case err != nil || !info.Mode().IsRegular() || info.Size() > maxFileBytes:
		return false
	case filepath.Ext(path) == ".conf": // also if this user cannot read it
		return true
	}
	text, _ := os.ReadFile(path) // an unreadable file with another name may be a key
	return accessKeys.Match(text)
}
