// Package bucket implements objects.Store for S3 and compatible services.
package bucket

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"iter"
	"net/http"
	"net/url"
	"strings"
	"sync/atomic"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"
	"github.com/minio/minio-go/v7/pkg/s3utils"

	"github.com/kvnode/kvnode/internal/base/reword"
	"github.com/kvnode/kvnode/internal/sync/continuous/objects"
)

// Scheme begins the location of a bucket.
const Scheme = "s3://"

const (
	// answerTimeout is how long the service may take to begin an answer, and transferTimeout how long a file may take.
	answerTimeout   = 20 * time.Second
	transferTimeout = 5 * time.Minute
	numAttempts     = 5
)

// ErrRefused means that the bucket or the credentials are wrong.
var ErrRefused = errors.New("the service has refused the request")

var errNoCredentials = errors.New("no credentials for S3: set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY")

// Config says where a bucket is.
type Config struct {
	// Location is s3://BUCKET, or s3://BUCKET/PREFIX.
	Location string
	// Endpoint is a URL, by default Amazon's. The service is asked for the Region if that is empty.
	Endpoint, Region string
}

// Bucket is a prefix in a bucket.
type Bucket struct {
	client       *minio.Client
	name, prefix string
	// lacksConditions is set once the service has refused If-None-Match.
	lacksConditions atomic.Bool
}

var _ objects.Store = (*Bucket)(nil)

// Open sends no request. It takes the credentials from the AWS variables or the shared credentials file, and never asks
// a metadata service for any.
func Open(cfg Config) (*Bucket, error) {
	b := new(Bucket)
	b.name, b.prefix, _ = strings.Cut(strings.TrimRight(strings.TrimPrefix(cfg.Location, Scheme), "/")+"/", "/")
	if s3utils.CheckValidBucketName(b.name) != nil || strings.Contains("/"+b.prefix, "//") || strings.Contains(b.prefix, "?") {
		return nil, errors.New("write a bucket as s3://BUCKET/PREFIX, and put the address of its service into AWS_ENDPOINT_URL")
	}
	endpoint, err := url.Parse(cmp.Or(cfg.Endpoint, "https://s3.amazonaws.com"))
	if err != nil || !isServiceURL(endpoint) {
		return nil, errors.New("AWS_ENDPOINT_URL must be a URL without a path, such as https://s3.example.com")
	}
	keys := credentials.NewChainCredentials([]credentials.Provider{new(credentials.EnvAWS), new(credentials.FileAWSCredentials)})
	if found, err := keys.GetWithContext(nil); err != nil || found.AccessKeyID == "" || found.SecretAccessKey == "" {
		return nil, errNoCredentials
	}
	isSecure := endpoint.Scheme == "https"
	transport, err := minio.DefaultTransport(isSecure)
	if err != nil {
		return nil, err
	}
	transport.ResponseHeaderTimeout = answerTimeout
	b.client, err = minio.New(endpoint.Host, &minio.Options{Creds: keys, Secure: isSecure, Region: cfg.Region, Transport: transport, MaxRetries: numAttempts})
	return b, err
}

func isServiceURL(u *url.URL) bool {
	isHTTP := u.Scheme == "https" || u.Scheme == "http"
	return isHTTP && u.Host != "" && strings.Trim(u.Path, "/") == ""
}

func (b *Bucket) String() string { return strings.TrimSuffix(Scheme+b.name+"/"+b.prefix, "/") }

// Create implements objects.Store. If the service ignores or refuses If-None-Match, it replaces a file that exists.
func (b *Bucket) Create(ctx context.Context, name string, data []byte) error {
	ctx, cancel := context.WithTimeout(ctx, transferTimeout)
	defer cancel()
	// The MD5 takes the place of chunked signatures, which some services store as a part of the file.
	options := minio.PutObjectOptions{DisableMultipart: true, SendContentMd5: true, DisableContentSha256: true}
	isConditional := !b.lacksConditions.Load()
	if isConditional {
		options.SetMatchETagExcept("*")
	}
	_, err := b.client.PutObject(ctx, b.name, b.prefix+name, bytes.NewReader(data), int64(len(data)), options)
	if isConditional && minio.ToErrorResponse(err).StatusCode == http.StatusNotImplemented {
		b.lacksConditions.Store(true)
		return b.Create(ctx, name, data)
	}
	return b.explain("write", name, err)
}

// Read implements objects.Store.
func (b *Bucket) Read(ctx context.Context, name string) (data []byte, err error) {
	isCut := true
	for attempt := 0; isCut && attempt < numAttempts; attempt++ { // the library repeats a request only until its body begins
		data, isCut, err = b.readOnce(ctx, name)
	}
	return data, b.explain("read", name, err)
}

func (b *Bucket) readOnce(ctx context.Context, name string) (_ []byte, isCut bool, _ error) {
	ctx, cancel := context.WithTimeout(ctx, transferTimeout)
	defer cancel()
	body, _, _, err := minio.Core{Client: b.client}.GetObject(ctx, b.name, b.prefix+name, minio.GetObjectOptions{})
	if err != nil {
		return nil, isRegionUnanswered(err), err
	}
	defer func() { _ = body.Close() }()
	data, err := objects.ReadBounded(body)
	return data, err != nil, err
}

// isRegionUnanswered reports whether the question for the bucket's region got no answer. The library asks that before the
// first request, which is always a read, and does not repeat it.
func isRegionUnanswered(err error) bool {
	failed, ok := errors.AsType[*url.Error](err)
	return ok && !failed.Timeout() && strings.HasSuffix(failed.URL, "?location=")
}

// Stat implements objects.Store.
func (b *Bucket) Stat(ctx context.Context, name string) (objects.Info, error) {
	info, err := b.client.StatObject(ctx, b.name, b.prefix+name, minio.StatObjectOptions{})
	return objects.Info{Name: name, Modified: info.LastModified}, b.explain("look up", name, err)
}

// List implements objects.Store.
func (b *Bucket) List(ctx context.Context, folder string) iter.Seq2[objects.Info, error] {
	return func(yield func(objects.Info, error) bool) {
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		stalled := time.AfterFunc(transferTimeout, cancel)
		defer stalled.Stop()
		for found := range b.client.ListObjectsIter(ctx, b.name, minio.ListObjectsOptions{Prefix: b.prefix + folder}) {
			stalled.Stop()
			info := objects.Info{Name: strings.TrimPrefix(found.Key, b.prefix), Modified: found.LastModified}
			isFolderItself := found.Err == nil && info.Name == folder // as a web console creates it
			if !isFolderItself && !yield(info, b.explain("list", folder, found.Err)) {
				return
			}
			stalled.Reset(transferTimeout)
		}
		if err := ctx.Err(); err != nil { // which ends the library's list as if it were complete
			yield(objects.Info{}, b.explain("list", folder, err))
		}
	}
}

// Remove implements objects.Store.
func (b *Bucket) Remove(ctx context.Context, name string) error {
	if strings.HasSuffix(name, "/") {
		return nil
	}
	err := b.explain("remove", name, b.client.RemoveObject(ctx, b.name, b.prefix+name, minio.RemoveObjectOptions{}))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}

// explain adds the step and some advice to an error, which may be nil.
func (b *Bucket) explain(verb, name string, err error) error {
	switch answer := minio.ToErrorResponse(err); {
	case err == nil:
		return nil
	case answer.Code == minio.NoSuchBucket:
		return reword.As(fmt.Sprintf("%s has no bucket %s: create it, or correct AWS_ENDPOINT_URL", b.client.EndpointURL().Host, b.name), ErrRefused)
	case answer.Code == minio.NoSuchKey:
		err = fs.ErrNotExist
	case answer.StatusCode == http.StatusPreconditionFailed:
		err = fs.ErrExist
	case answer.StatusCode == http.StatusForbidden && verb == "write": // which some services answer when the bucket is full
		err = fmt.Errorf("%w (%s): check the bucket's quota, and that the AWS credentials may write there", err, answer.Code)
	case answer.StatusCode == http.StatusForbidden:
		err = reword.As(fmt.Sprintf("%v (%s): check that the AWS credentials may list, read, write and delete there", err, answer.Code), ErrRefused)
	}
	return fmt.Errorf("%s %s/%s: %w", verb, b, name, err)
}
