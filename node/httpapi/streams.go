package httpapi

import (
	"fmt"
	"net/http"
	"slices"
	"strings"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/node/machine"
)

// The names of the streams of buckets and object stores begin with these.
const bucketPrefix, objectsPrefix = "KV_", "OBJ_"

func streamInfoSubject(stream string) string { return fmt.Sprintf(server.JSApiStreamInfoT, stream) }

func streamInfo(r *request, stream string) (*server.StreamInfo, error) {
	var info server.StreamInfo
	return &info, r.ask(streamInfoSubject(stream), nil, &info)
}

func getStream(r *request) (any, error) { return streamInfo(r, r.name("stream")) }

// listStreams lists the streams whose info the caller may read.
func listStreams(r *request) (any, error) {
	w, err := r.window()
	if err != nil {
		return nil, err
	}
	all, err := streamsOfKind(r, r.query("kind"))
	if err != nil {
		return nil, err
	}
	// A search is for the name of a bucket, unless it begins with the prefix that all their streams have.
	prefix := map[string]string{"kv": bucketPrefix, "objects": objectsPrefix}[r.query("kind")]
	if !strings.HasPrefix(w.match, strings.ToLower(prefix)) {
		all = slices.DeleteFunc(all, func(name string) bool { return !strings.Contains(strings.ToLower(name[len(prefix):]), w.match) })
	}
	infos, err := fill(r, readable(r, all, w, streamInfoSubject), streamInfo)
	if err != nil || r.query("activity") != "true" {
		return infos, err
	}
	return withActivity(r, infos)
}

func streamsOfKind(r *request, kind string) ([]string, error) {
	isBucket := func(name string) bool { return strings.HasPrefix(name, bucketPrefix) }
	isObjects := func(name string) bool { return strings.HasPrefix(name, objectsPrefix) }
	var wanted func(name string) bool
	switch kind {
	case "":
		wanted = func(string) bool { return true }
	case "stream":
		wanted = func(name string) bool { return !isBucket(name) && !isObjects(name) }
	case "kv":
		wanted = isBucket
	case "objects":
		wanted = isObjects
	case "dead_letters":
		return inspect(r, letterStreams)
	default:
		return nil, failf(http.StatusBadRequest, "kind is %q, but must be stream, kv, objects or dead_letters", kind)
	}
	all, err := names(r, server.JSApiStreams, streamNames)
	return slices.DeleteFunc(all, func(name string) bool { return !wanted(name) }), err
}

// names lists streams or consumers. Many users may read the info of some, but may not list any. For them, this node's
// state gives the names to try.
func names(r *request, subject string, local func(*machine.Account) []string) (all []string, err error) {
	if !r.Permissions().MayPublish(subject) {
		return inspect(r, local)
	}
	for {
		var part struct {
			server.ApiPaged
			Streams, Consumers []string
		}
		if err := r.ask(subject, server.ApiPagedRequest{Offset: len(all)}, &part); err != nil {
			return nil, err
		}
		added := append(part.Streams, part.Consumers...)
		all = append(all, added...)
		if len(added) == 0 || len(all) >= part.Total {
			return slices.Compact(all), nil // a new name moves the later pages
		}
	}
}

// readable returns a page of the names whose info the caller may request.
func readable(r *request, all []string, w window, infoSubject func(name string) string) page[string] {
	permissions := r.Permissions()
	all = slices.DeleteFunc(all, func(name string) bool { return !permissions.MayPublish(infoSubject(name)) })
	return cut(all, w, func(name string) string { return name })
}
