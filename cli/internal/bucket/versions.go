package bucket

// A bucket with versioning only hides a file that is removed or replaced. Those versions may be its owner's protection
// against a stolen key, so they are reported, and never deleted.

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/dustin/go-humanize"
	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/lifecycle"
)

const (
	// maxListedVersions bounds the listing of one folder.
	maxListedVersions = 2000
	// unreadRuleDays is how long versions may stay where the bucket's rules cannot be read, before they show that it has none.
	unreadRuleDays = 8
)

// KeptVersions implements objects.Versioned.
func (b *Bucket) KeptVersions(ctx context.Context, folders ...string) (string, error) {
	versioning, err := b.client.GetBucketVersioning(ctx, b.name)
	switch {
	case err == nil && versioning.Status == "":
		return "", nil
	case err != nil && !isUnavailable(err):
		return "", b.explain("read the versioning of", "", err)
	}
	rules, err := b.client.GetBucketLifecycle(ctx, b.name)
	knowsRules := err == nil || minio.ToErrorResponse(err).Code == "NoSuchLifecycleConfiguration"
	switch {
	case err == nil && slices.ContainsFunc(rules.Rules, b.expiresVersions):
		return "", nil
	case !knowsRules && !isUnavailable(err):
		return "", b.explain("read the lifecycle rules of", "", err)
	}
	var kept versionCount
	if !knowsRules {
		kept.minAge = unreadRuleDays * 24 * time.Hour
	}
	for _, folder := range folders {
		if err := b.countVersions(ctx, folder, &kept); err != nil && !isUnavailable(err) {
			return "", err
		}
	}
	if willKeepAll := knowsRules && versioning.Enabled(); kept.numFiles == 0 && !willKeepAll {
		return "", nil
	}
	return kept.advice(), nil
}

// isUnavailable reports whether the service lacks an operation, or denies it to these credentials.
func isUnavailable(err error) bool {
	answer, _ := errors.AsType[minio.ErrorResponse](err)
	isClientError := answer.StatusCode >= http.StatusBadRequest && answer.StatusCode < http.StatusInternalServerError
	return errors.Is(err, ErrRefused) || isClientError && answer.StatusCode != http.StatusTooManyRequests || answer.StatusCode == http.StatusNotImplemented
}

// expiresVersions reports whether a rule removes all hidden versions of the destination's files.
func (b *Bucket) expiresVersions(rule lifecycle.Rule) bool {
	filter, expiry := rule.RuleFilter, rule.NoncurrentVersionExpiration
	coversPrefix := strings.HasPrefix(b.prefix, rule.Prefix+filter.Prefix+filter.And.Prefix) // it has at most one
	isByTag := filter.Tag.Key != "" || len(filter.And.Tags) > 0
	isBySize := filter.ObjectSizeGreaterThan+filter.ObjectSizeLessThan+filter.And.ObjectSizeGreaterThan+filter.And.ObjectSizeLessThan > 0
	selectsAllFiles := coversPrefix && !isByTag && !isBySize
	// A file has only one version, so a rule that spares the newest ones spares them all.
	removesAll := expiry.NoncurrentDays > 0 && expiry.NewerNoncurrentVersions == 0
	return rule.Status == "Enabled" && selectsAllFiles && removesAll
}

// versionCount counts the versions that have been hidden for at least minAge.
type versionCount struct {
	minAge   time.Duration
	numFiles int
	bytes    int64
}

func (b *Bucket) countVersions(ctx context.Context, folder string, count *versionCount) error {
	// A listing has the versions of a file newest first, and each was hidden when the one before it was made.
	var newer minio.ObjectInfo
	numListed := 0
	for version, err := range b.list(ctx, minio.ListObjectsOptions{Prefix: b.prefix + folder, Recursive: true, WithVersions: true}) {
		if numListed++; err != nil || numListed > maxListedVersions {
			return err
		}
		isHidden := !version.IsLatest && !version.IsDeleteMarker
		if isHidden && (count.minAge == 0 || time.Since(newer.LastModified) >= count.minAge) {
			count.numFiles++
			count.bytes += version.Size
		}
		newer = version
	}
	return nil
}

func (c versionCount) advice() string {
	var soFar string
	if c.numFiles > 0 {
		soFar = fmt.Sprintf(" (so far at least %d, with %s)", c.numFiles, humanize.IBytes(uint64(c.bytes)))
	}
	advice := "the bucket keeps the versions of removed files" + soFar +
		", so no space is freed and erased data stay: add a lifecycle rule that expires noncurrent versions"
	if c.minAge > 0 {
		advice += ", or allow s3:GetLifecycleConfiguration if it has one"
	}
	return advice
}
