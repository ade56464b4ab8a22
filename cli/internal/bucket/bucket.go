// Package bucket implements objects.Store for S3 and compatible services.
package bucket

import (
	"bytes"
	"context"
	"errors"
	"io/fs"
	"iter"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"
	"github.com/minio/minio-go/v7/pkg/s3utils"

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

// Config says where a bucket is. Everything else is taken from the AWS variables and files; see settings.go.
type Config struct {
	// Location is s3://BUCKET, or s3://BUCKET/PREFIX.
	Location string
	// UsesRole takes the credentials from the IAM role of the machine, task or pod.
	UsesRole bool
}

// Bucket is a prefix in a bucket.
type Bucket struct {
	client       *minio.Client
	name, prefix string
	keys         *credentials.Credentials
}

var (
	_ objects.Store     = (*Bucket)(nil)
	_ objects.Versioned = (*Bucket)(nil)
)

// Open sends no request to the bucket's service. It asks no metadata service for credentials unless cfg.UsesRole is set.
func Open(cfg Config) (*Bucket, error) {
	b := new(Bucket)
	b.name, b.prefix, _ = strings.Cut(strings.TrimRight(strings.TrimPrefix(cfg.Location, Scheme), "/")+"/", "/")
	if s3utils.CheckValidBucketName(b.name) != nil || strings.Contains("/"+b.prefix, "//") || strings.Contains(b.prefix, "?") {
		return nil, errors.New("write a bucket as s3://BUCKET/PREFIX, and put the address of its service into AWS_ENDPOINT_URL")
	}
	found, err := readSettings()
	if err != nil {
		return nil, err
	}
	endpoint, err := found.endpointURL()
	if err != nil {
		return nil, err
	}
	if b.keys, err = found.findKeys(cfg.UsesRole); err != nil {
		return nil, err
	}
	isSecure := endpoint.Scheme == "https"
	transport, err := found.transport(isSecure)
	if err != nil {
		return nil, err
	}
	b.client, err = minio.New(endpoint.Host, &minio.Options{Creds: b.keys, Secure: isSecure, Region: found.region, Transport: transport, MaxRetries: numAttempts})
	return b, err
}

func (b *Bucket) String() string { return strings.TrimSuffix(Scheme+b.name+"/"+b.prefix, "/") }

// Write implements objects.Store. It sets no condition such as If-None-Match, which many services ignore or refuse.
func (b *Bucket) Write(ctx context.Context, name string, data []byte) error {
	ctx, cancel := context.WithTimeout(ctx, transferTimeout)
	defer cancel()
	// The MD5 takes the place of chunked signatures, which some services store as a part of the file.
	options := minio.PutObjectOptions{DisableMultipart: true, SendContentMd5: true, DisableContentSha256: true}
	_, err := b.client.PutObject(ctx, b.name, b.prefix+name, bytes.NewReader(data), int64(len(data)), options)
	return b.explain("write", name, err)
}

// Read implements objects.Store.
func (b *Bucket) Read(ctx context.Context, name string) (data []byte, err error) {
	isCut := true
	for attempt := 0; isCut && attempt < numAttempts; attempt++ { // the library repeats a request only until its body begins
		data, isCut, err = b.readOnce(ctx, name)
	}
	if isDenied(err) {
		// Ceph denies a missing file to whoever may list only a prefix.
		if _, listErr := b.findByListing(ctx, name); errors.Is(listErr, fs.ErrNotExist) {
			return nil, listErr
		}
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
	found, err := b.client.StatObject(ctx, b.name, b.prefix+name, minio.StatObjectOptions{})
	if status := minio.ToErrorResponse(err).StatusCode; status == http.StatusBadRequest || status == http.StatusForbidden {
		// An answer to HEAD has no body, so a wrong clock, an expired session and Ceph's missing file all look like this.
		return b.findByListing(ctx, name)
	}
	found.StorageClass = found.Headers.Get("X-Amz-Storage-Class")
	info := b.describe(found)
	info.IsArchived = info.IsArchived || found.Headers.Get("X-Amz-Archive-Status") != "" // as by Intelligent-Tiering
	return info, b.explain("look up", name, err)
}

func (b *Bucket) findByListing(ctx context.Context, name string) (objects.Info, error) {
	for info, err := range b.List(ctx, name) {
		if err != nil || info.Name == name {
			return info, err
		}
	}
	return objects.Info{}, b.explain("look up", name, fs.ErrNotExist)
}

func (b *Bucket) describe(found minio.ObjectInfo) objects.Info {
	// The other cold classes, such as GLACIER_IR and Google's ARCHIVE, can be read at once.
	isArchived := found.StorageClass == "GLACIER" || found.StorageClass == "DEEP_ARCHIVE"
	return objects.Info{Name: strings.TrimPrefix(found.Key, b.prefix), Size: found.Size, Modified: found.LastModified, IsArchived: isArchived}
}

// List implements objects.Store.
func (b *Bucket) List(ctx context.Context, folder string) iter.Seq2[objects.Info, error] {
	return b.files(ctx, minio.ListObjectsOptions{Prefix: b.prefix + folder})
}

// Walk implements objects.Store.
func (b *Bucket) Walk(ctx context.Context, prefix string) iter.Seq2[objects.Info, error] {
	return b.files(ctx, minio.ListObjectsOptions{Prefix: b.prefix + prefix, Recursive: true})
}

func (b *Bucket) files(ctx context.Context, options minio.ListObjectsOptions) iter.Seq2[objects.Info, error] {
	return func(yield func(objects.Info, error) bool) {
		for found, err := range b.list(ctx, options) {
			// A web console creates a folder as an empty file.
			isEmptyFolder := strings.HasSuffix(found.Key, "/") && (options.Recursive || found.Key == options.Prefix)
			if !isEmptyFolder && !yield(b.describe(found), err) {
				return
			}
		}
	}
}

func (b *Bucket) list(ctx context.Context, options minio.ListObjectsOptions) iter.Seq2[minio.ObjectInfo, error] {
	prefix := strings.TrimPrefix(options.Prefix, b.prefix)
	return func(yield func(minio.ObjectInfo, error) bool) {
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		stalled := time.AfterFunc(transferTimeout, cancel)
		defer stalled.Stop()
		for found := range b.client.ListObjectsIter(ctx, b.name, options) {
			stalled.Stop()
			if !yield(found, b.explain("list", prefix, found.Err)) {
				return
			}
			stalled.Reset(transferTimeout)
		}
		if err := ctx.Err(); err != nil { // which ends the library's list as if it were complete
			yield(minio.ObjectInfo{}, b.explain("list", prefix, err))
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
