package objects

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io/fs"
	"net/http"
	"net/url"
	"os"
	"strings"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"
	"github.com/minio/minio-go/v7/pkg/s3utils"
)

const (
	amazonEndpoint = "https://s3.amazonaws.com"
	defaultRegion  = "us-east-1"
	// attempts is how often a request is sent after errors that may pass, such as SlowDown. The pauses take about a second in
	// all. A writer has longer ones.
	attempts = 4
)

func openBucket(place string, access Access) (*bucket, error) {
	path, isS3 := strings.CutPrefix(place, "s3://")
	name, prefix, _ := strings.Cut(strings.TrimRight(path, "/"), "/")
	if !isS3 || s3utils.CheckValidBucketName(name) != nil || (prefix != "" && !fs.ValidPath(prefix)) {
		return nil, fmt.Errorf("%q must be s3://BUCKET or s3://BUCKET/PREFIX", place)
	}
	if prefix != "" {
		prefix += "/"
	}
	endpoint, err := url.Parse(cmp.Or(access.Endpoint, amazonEndpoint))
	if err != nil || (endpoint.Scheme != "https" && endpoint.Scheme != "http") {
		return nil, errors.New("archive.endpoint must be https://HOST or https://HOST:PORT")
	}
	if access.CredentialsFile == "" {
		return nil, errors.New("a bucket needs keys; use a configuration (--config FILE) whose table [archive] has credentials_file")
	}
	keys := credentialsFile(access.CredentialsFile)
	if _, err := keys.Retrieve(); err != nil {
		return nil, err
	}
	transport, err := newTransport(access.CA)
	if err != nil {
		return nil, err
	}
	// Without a region the library would ask the server for it, which needs one more right.
	region := cmp.Or(access.Region, s3utils.GetRegionFromURL(*endpoint), defaultRegion)
	clock := &skewCorrector{next: watchdog{transport}, keys: keys, region: region}
	options := &minio.Options{Creds: credentials.New(keys), Secure: endpoint.Scheme == "https", Transport: clock, Region: region, MaxRetries: attempts}
	if access.PathStyle {
		options.BucketLookup = minio.BucketLookupPath
	}
	client, err := minio.NewCore(endpoint.Host, options)
	if err != nil {
		return nil, fmt.Errorf("archive.endpoint: %w", err)
	}
	return &bucket{client: client, clock: clock, name: name, prefix: prefix}, nil
}

// newTransport trusts the authorities in a file, or those of the system if the path is empty.
func newTransport(caFile string) (*http.Transport, error) {
	const idleConnections = 16 // a restore fetches so many objects at once
	transport := &http.Transport{
		Proxy: http.ProxyFromEnvironment, TLSClientConfig: &tls.Config{MinVersion: tls.VersionTLS12},
		MaxIdleConnsPerHost: idleConnections, IdleConnTimeout: time.Minute,
	}
	if caFile == "" {
		return transport, nil
	}
	authorities, err := os.ReadFile(caFile)
	if err != nil {
		return nil, fmt.Errorf("archive.ca: %v", err)
	}
	transport.TLSClientConfig.RootCAs = x509.NewCertPool()
	if !transport.TLSClientConfig.RootCAs.AppendCertsFromPEM(authorities) {
		return nil, fmt.Errorf("archive.ca: %s has no certificate in PEM format", caFile)
	}
	return transport, nil
}
