package s3

import (
	"errors"
	"fmt"
	"net/http"
	"time"

	"github.com/minio/minio-go/v7"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/safehttp"
	"github.com/keepmq/keepmq/internal/integration/route/destination"
)

// A headerRecorder keeps the Retry-After of the last answer, which the client's errors lack.
type headerRecorder struct {
	next       http.RoundTripper
	retryAfter time.Duration
}

func (h *headerRecorder) RoundTrip(request *http.Request) (*http.Response, error) {
	response, err := h.next.RoundTrip(request)
	if err != nil {
		return nil, err
	}
	h.retryAfter = safehttp.RetryAfter(response.Header, time.Now())
	return response, nil
}

// otherRegion returns the region that a refusal names, unless the client uses it already.
func (w *writer) otherRegion(err error) string {
	region := minio.ToErrorResponse(err).Region
	if region == w.region || !regionName.MatchString(region) {
		return ""
	}
	return region
}

func isTooLarge(err error) bool {
	answer := minio.ToErrorResponse(err)
	return answer.Code == minio.EntityTooLarge || answer.StatusCode == http.StatusRequestEntityTooLarge
}

// explain adds the service's own text to an error, and a remedy if one is known.
func (w *writer) explain(err error) error {
	answer, ok := errors.AsType[minio.ErrorResponse](err)
	if !ok {
		return w.config.Explain("S3", err)
	}
	text := fmt.Sprintf("S3: %s (%s, status %d)", w.config.Quote(answer.Error()), w.config.Quote(answer.Code), answer.StatusCode)
	switch region := w.otherRegion(answer); {
	case region != "":
		text += "; set region to " + region
	case answer.StatusCode == http.StatusMovedPermanently:
		text += "; set region to that of the bucket"
	case answer.Code == minio.AccessDenied:
		text += "; a route needs s3:PutObject, and kms:GenerateDataKey if the bucket has a KMS key"
	}
	timedOut := answer.Code == "RequestTimeout" || answer.StatusCode == http.StatusRequestTimeout || answer.StatusCode == http.StatusGatewayTimeout
	return &destination.Delay{Err: errs.E(errs.Unavailable, "%s", text), After: w.transport.retryAfter, Smaller: timedOut || isTooLarge(answer)}
}
