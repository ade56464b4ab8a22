package bucket

import (
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"io/fs"
	"net/http"
	"net/url"
	"strings"

	"github.com/minio/minio-go/v7"

	"github.com/kvnode/kvnode/internal/base/reword"
	"github.com/kvnode/kvnode/internal/sync/continuous/objects"
)

// ErrRefused means that the bucket or the credentials are wrong.
var ErrRefused = errors.New("the service has refused the request")

func isDenied(err error) bool { return minio.ToErrorResponse(err).Code == minio.AccessDenied }

func isOfConnection(err error) bool {
	return errors.As(err, new(*url.Error)) && !errors.Is(err, context.Canceled)
}

// isOfWrongClock knows Amazon's code, which most services use, and Garage's message.
func isOfWrongClock(answer minio.ErrorResponse) bool {
	return answer.Code == "RequestTimeTooSkewed" || strings.Contains(answer.Message, "Date is too old")
}

func isOfOldSession(answer minio.ErrorResponse) bool {
	switch answer.Code {
	case "ExpiredToken", "TokenRefreshRequired", "InvalidToken", "InvalidTokenId":
		return true
	}
	return false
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
	case answer.Code == "InvalidObjectState":
		err = objects.ErrArchived
	case errors.As(err, new(x509.UnknownAuthorityError)):
		err = reword.As(err.Error()+": give the CA of the bucket's service in AWS_CA_BUNDLE", ErrRefused)
	case errors.Is(err, http.ErrSchemeMismatch):
		err = reword.As(err.Error()+": the bucket's service does not use TLS, so start its endpoint with http://", ErrRefused)
	case isOfConnection(err):
		err = errors.New(err.Error()) // the command line would otherwise give its advice for a node that is not reached
	case isOfWrongClock(answer):
		// This is not ErrRefused, so that a follower which starts before the clock is set keeps trying.
		err = fmt.Errorf("%w (%s): this machine's clock differs from the service's: set it, for example by NTP", err, answer.Code)
	case isOfOldSession(answer):
		b.keys.Expire() // a role or a file may already have newer ones
		err = reword.As(fmt.Sprintf("%v (%s): the AWS session has expired or is not valid: renew it, or use --iam-role or a permanent key", err, answer.Code), ErrRefused)
	case answer.Code == minio.AuthorizationHeaderMalformed:
		err = reword.As(fmt.Sprintf("%v (%s): check that AWS_REGION is the bucket's region", err, answer.Code), ErrRefused)
	case answer.StatusCode == http.StatusForbidden && verb == "write": // which some services answer when the bucket is full
		err = fmt.Errorf("%w (%s): check the bucket's quota, and that the AWS credentials may write there", err, answer.Code)
	case answer.StatusCode == http.StatusForbidden:
		err = reword.As(fmt.Sprintf("%v (%s): check that the AWS credentials may list, read, write and delete there", err, answer.Code), ErrRefused)
	}
	return fmt.Errorf("%s %s/%s: %w", verb, b, name, err)
}
