package destinationtest

import (
	"bytes"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/parquet-go/parquet-go"
	"github.com/parquet-go/parquet-go/format"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/base/secret"
	"github.com/keepmq/keepmq/internal/integration/route/destination"
	"github.com/keepmq/keepmq/internal/integration/route/s3"
	"github.com/keepmq/keepmq/test/framework/routedb"
)

func s3Refuse(w http.ResponseWriter, status int, code, words string) {
	w.WriteHeader(status)
	fmt.Fprintf(w, "<Error><Code>%s</Code><Message>%s</Message></Error>", code, words)
}

// likeAmazon is a bucket in eu-central-1 whose key may only write.
func likeAmazon(t *testing.T, put func(w http.ResponseWriter, file []byte)) fixture {
	endpoint := serveHTTPS(t, func(w http.ResponseWriter, r *http.Request) {
		file := require.Value(io.ReadAll(r.Body))
		switch {
		case !r.URL.Query().Has("location") && !strings.Contains(r.Header.Get("Authorization"), "/eu-central-1/"):
			w.Header().Set("X-Amz-Bucket-Region", "eu-central-1")
			s3Refuse(w, http.StatusMovedPermanently, "PermanentRedirect", "Use the specified endpoint.")
		case r.Method == http.MethodPut:
			put(w, file)
		default:
			s3Refuse(w, http.StatusForbidden, "AccessDenied", "Access Denied")
		}
	})
	f := fixture{t: t, kind: s3.Kind, config: newConfig("s3://bucket?endpoint=" + endpoint)}
	f.config.Options = destination.Options{Username: s3User, CA: routedb.Keys().Certificate}
	f.config.Secret = secret.New(s3Password)
	return f
}

func TestS3FindsRegion(t *testing.T) {
	t.Parallel()
	f := likeAmazon(t, func(http.ResponseWriter, []byte) {})
	f.deliver(nil, message(1))
	f.config.Options.Region = "us-west-2"
	f.failsToOpen("set region to eu-central-1")
}

func TestS3Refusals(t *testing.T) {
	t.Parallel()
	for code, c := range map[string]struct {
		status  int
		after   time.Duration
		smaller bool
	}{
		"AccessDenied": {403, 0, false}, "SlowDown": {503, time.Minute, false}, "RequestTimeout": {400, 0, true}, "EntityTooLarge": {400, 0, true},
	} {
		f := likeAmazon(t, func(w http.ResponseWriter, _ []byte) {
			if c.after > 0 {
				w.Header().Set("Retry-After", fmt.Sprint(c.after.Seconds()))
			}
			s3Refuse(w, c.status, code, "its own words")
		})
		d, _ := f.open()
		err := d.Write(limited(t), destination.Batch{Messages: messages(1, 10)})
		f.wantError(err, "its own words ("+code)
		f.wantDelay(err, c.after, c.smaller)
		if code == "EntityTooLarge" {
			f.deliver(map[int]string{0: code, 1: code}, messages(1, 2)...)
		}
	}
}

// Spark reads delta encodings, and booleans in RLE, only since 3.3 (SPARK-36879, SPARK-37864, SPARK-40128).
func TestS3EncodingsForSpark(t *testing.T) {
	t.Parallel()
	files := make(chan []byte, 1)
	f := likeAmazon(t, func(_ http.ResponseWriter, file []byte) { files <- file })
	for _, layout := range []string{destination.Raw, destination.Readings} {
		f.config.Options.Layout = layout
		f.deliver(nil, append(messages(1, 20), withPayload(21, "\xff"))...)
		data := <-files
		file := require.Value(parquet.OpenFile(bytes.NewReader(data), int64(len(data))))
		for _, column := range file.Metadata().RowGroups[0].Columns {
			for _, pages := range column.MetaData.EncodingStats {
				if pages.PageType == format.DataPageV2 || pages.Encoding != format.Plain && pages.Encoding != format.RLEDictionary {
					t.Errorf("%s has %v in %v", column.MetaData.PathInSchema, pages.PageType, pages.Encoding)
				}
			}
		}
	}
}
