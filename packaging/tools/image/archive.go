package main

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"time"
)

// The images in the OCI index have Docker's media types, because podman ignores the health check of any other image.
const (
	indexType    = "application/vnd.oci.image.index.v1+json"
	manifestType = "application/vnd.docker.distribution.manifest.v2+json"
	configType   = "application/vnd.docker.container.image.v1+json"
	layerType    = "application/vnd.docker.image.rootfs.diff.tar.gzip"
)

// object is a JSON object. Its keys are written in sorted order.
type object = map[string]any

// file is an entry of a tar archive. The name of a directory ends with a slash.
type file struct {
	name    string
	mode    int64
	owner   int
	content []byte
}

// archive collects an OCI image layout with one image for each architecture.
type archive struct {
	blobs     []file
	manifests []object
	// classic is manifest.json, which Docker's classic image store reads instead of the index.
	classic []object
}

// addImage adds an image of one layer.
func (a *archive) addImage(arch string, settings object, files []file) {
	plain := tarOf(files)
	layer, layerPath := a.addBlob(layerType, gzipOf(plain))
	config, configPath := a.addBlob(configType, jsonOf(object{
		"os": "linux", "architecture": arch, "created": time.Unix(0, 0).UTC(), "config": settings,
		"rootfs":  object{"type": "layers", "diff_ids": []string{"sha256:" + sumOf(plain)}},
		"history": []object{{"created": time.Unix(0, 0).UTC(), "created_by": "make image"}},
	}))
	manifest, _ := a.addBlob(manifestType, jsonOf(object{
		"schemaVersion": 2, "mediaType": manifestType, "config": config, "layers": []object{layer},
	}))
	manifest["platform"] = object{"os": "linux", "architecture": arch}
	a.manifests = append(a.manifests, manifest)

	// In the classic store, a name stands for one architecture.
	names := []string{name + "-" + arch}
	if len(a.classic) == 0 {
		names = append(names, name)
	}
	a.classic = append(a.classic, object{"Config": configPath, "Layers": []string{layerPath}, "RepoTags": names})
}

func (a *archive) addBlob(mediaType string, content []byte) (descriptor object, path string) {
	sum := sumOf(content)
	path = "blobs/sha256/" + sum
	a.blobs = append(a.blobs, file{name: path, mode: 0o644, content: content})
	return object{"mediaType": mediaType, "digest": "sha256:" + sum, "size": len(content)}, path
}

// finish returns the bytes of the archive.
func (a *archive) finish() []byte {
	// index.json lists names, so the list of architectures is a second index below it.
	image, _ := a.addBlob(indexType, indexOf(a.manifests))
	image["annotations"] = object{"org.opencontainers.image.ref.name": name, "io.containerd.image.name": name}
	return tarOf(append([]file{
		{name: "oci-layout", mode: 0o644, content: jsonOf(object{"imageLayoutVersion": "1.0.0"})},
		{name: "index.json", mode: 0o644, content: indexOf([]object{image})},
		{name: "manifest.json", mode: 0o644, content: jsonOf(a.classic)},
		{name: "blobs/", mode: 0o755},
		{name: "blobs/sha256/", mode: 0o755},
	}, a.blobs...))
}

func indexOf(manifests []object) []byte {
	return jsonOf(object{"schemaVersion": 2, "mediaType": indexType, "manifests": manifests})
}

func sumOf(content []byte) string { return fmt.Sprintf("%x", sha256.Sum256(content)) }

func jsonOf(value any) []byte {
	text, err := json.Marshal(value)
	must(err)
	return text
}

func tarOf(files []file) []byte {
	var buffer bytes.Buffer
	w := tar.NewWriter(&buffer)
	for _, f := range files {
		must(w.WriteHeader(&tar.Header{Name: f.name, Mode: f.mode, Uid: f.owner, Gid: f.owner, Size: int64(len(f.content))}))
		_, err := w.Write(f.content)
		must(err)
	}
	must(w.Close())
	return buffer.Bytes()
}

func gzipOf(content []byte) []byte {
	var buffer bytes.Buffer
	w := gzip.NewWriter(&buffer)
	_, err := w.Write(content)
	must(err)
	must(w.Close())
	return buffer.Bytes()
}

// must is for encoders that write to memory, which only a bug in this program makes fail.
func must(err error) {
	if err != nil {
		panic(err)
	}
}
