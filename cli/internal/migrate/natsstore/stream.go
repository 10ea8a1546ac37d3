package natsstore

import (
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"github.com/minio/highwayhash"
	"github.com/nats-io/nats-server/v2/server"
)

// stream is the description of a stream as the store had it.
type stream struct {
	server.FileStreamInfo
	consumers map[string]*server.ConsumerConfig
}

// readStream reads the description in a stream's directory.
func readStream(directory string) (*stream, error) {
	if exists(filepath.Join(directory, server.JetStreamMetaFileKey)) {
		return nil, errors.New("the stream is encrypted; start nats-server with its key, and migrate with --from")
	}
	s := &stream{consumers: make(map[string]*server.ConsumerConfig)}
	meta, err := readMeta(directory, server.JetStreamMetaFile)
	if err == nil {
		err = json.Unmarshal(meta, &s.FileStreamInfo)
	}
	if err != nil {
		return nil, fmt.Errorf("read the stream's configuration: %w", err)
	}
	sum, err := readMeta(directory, server.JetStreamMetaFileSum)
	if err != nil {
		return nil, err
	}
	if string(sum) != checksum(s.Name, meta) || !filepath.IsLocal(s.Name) || filepath.Base(s.Name) != s.Name {
		return nil, fmt.Errorf("the stream's file %s is corrupt", server.JetStreamMetaFile)
	}
	return s, nil
}

// checksum returns the content of the file meta.sum.
func checksum(name string, meta []byte) string {
	key := sha256.Sum256([]byte(name))
	hash, _ := highwayhash.New64(key[:]) // fails only for a key of another length
	hash.Write(meta)
	return hex.EncodeToString(hash.Sum(nil))
}

// rewriteMeta sets the fields of a description in the copy, or removes those that are nil.
func rewriteMeta(directory, name string, changes map[string]any) error {
	path := filepath.Join(directory, server.JetStreamMetaFile)
	meta, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	var fields map[string]json.RawMessage
	if err := json.Unmarshal(meta, &fields); err != nil || fields == nil {
		return fmt.Errorf("the file %s of %q is corrupt", server.JetStreamMetaFile, name)
	}
	for key, value := range changes {
		if delete(fields, key); value != nil {
			if fields[key], err = json.Marshal(value); err != nil {
				return err
			}
		}
	}
	if meta, err = json.Marshal(fields); err != nil {
		return err
	}
	return errors.Join(os.WriteFile(path, meta, 0o600), os.WriteFile(filepath.Join(directory, server.JetStreamMetaFileSum), []byte(checksum(name, meta)), 0o600))
}

// freeze changes the copy of a stream so that a single server opens it, adds no message to it, and
// keeps its consumers. The subject must be unique and unused.
func (s *stream) freeze(directory, subject string) error {
	err := rewriteMeta(directory, s.Name, map[string]any{
		"subjects": []string{subject}, "num_replicas": 1, "max_bytes": -1, "placement": nil, "consumer_limits": nil,
		"mirror": nil, "mirror_direct": nil, "sources": nil, "republish": nil, "subject_transform": nil,
		"subject_delete_marker_ttl": nil, "allow_msg_schedules": nil,
	})
	if err != nil {
		return err
	}
	consumers, err := directories(filepath.Join(directory, "obs"))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	for _, consumer := range consumers {
		var info server.FileConsumerInfo
		name := filepath.Base(consumer)
		meta, err := readMeta(consumer, server.JetStreamMetaFile)
		if errors.Is(err, fs.ErrNotExist) {
			continue // the server stopped while it created or deleted the consumer
		}
		if err == nil {
			err = json.Unmarshal(meta, &info)
		}
		if err == nil {
			err = rewriteMeta(consumer, s.Name+"/"+name, map[string]any{"num_replicas": 0, "inactive_threshold": 10_000 * time.Hour})
		}
		if err != nil {
			return fmt.Errorf("consumer %q: %w", name, err)
		}
		s.consumers[name] = &info.ConsumerConfig
	}
	return nil
}
