package main

import (
	"errors"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httputil"
	"net/url"
	"sync/atomic"
	"testing/iotest"
)

// bucketProxy stands between a site and the S3 server of its archive, and can fail.
type bucketProxy struct {
	server *http.Server
	url    string
	// refusal is the HTTP status with which every request fails, or 0.
	refusal atomic.Int32
	// cutsNext makes the next download of an object end in the middle.
	cutsNext atomic.Bool
}

var s3ErrorCodes = map[int32]string{403: "AccessDenied", 404: "NoSuchBucket", 500: "InternalError"}

// openBucketProxy listens on the bridge. The Host header stays, because the signature covers it.
func openBucketProxy(address string) (*bucketProxy, error) {
	listener, err := net.Listen("tcp", bridgeAddress+":0")
	if err != nil {
		return nil, err
	}
	p := &bucketProxy{url: "http://" + listener.Addr().String()}
	forward := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: address})
	forward.ErrorLog, forward.FlushInterval = log.New(io.Discard, "", 0), -1
	forward.ModifyResponse = func(r *http.Response) error {
		isDownload := r.Request.Method == http.MethodGet && r.Header.Get("ETag") != ""
		if isDownload && p.cutsNext.Swap(false) {
			half := io.MultiReader(io.LimitReader(r.Body, r.ContentLength/2), iotest.ErrReader(errors.New("cut")))
			r.Body = struct {
				io.Reader
				io.Closer
			}{half, r.Body}
		}
		return nil
	}
	p.server = &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		status := p.refusal.Load()
		if status == 0 {
			forward.ServeHTTP(w, r)
			return
		}
		w.WriteHeader(int(status))
		fmt.Fprintf(w, "<Error><Code>%s</Code><Message>the test refuses</Message></Error>", s3ErrorCodes[status])
	})}
	go p.server.Serve(listener) // it ends with server.Close
	return p, nil
}
