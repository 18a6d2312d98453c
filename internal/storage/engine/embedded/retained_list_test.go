package embedded_test

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"testing"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/mqtt/topic"
	"github.com/keepmq/keepmq/internal/storage/engine"
	"github.com/keepmq/keepmq/internal/storage/engine/embedded"
)

// unsealed stores messages as they are.
type unsealed struct{}

func (unsealed) Seal(dst, plaintext, _ []byte) []byte       { return append(dst, plaintext...) }
func (unsealed) Open(dst, sealed, _ []byte) ([]byte, error) { return append(dst, sealed...), nil }

// A listing is in order and complete, also while some of its messages are not committed.
func TestListRetainedMergesPending(t *testing.T) {
	check := func(err error) {
		if err != nil {
			t.Error(err)
		}
	}
	e, err := embedded.Open(t.Context(), embedded.Options{Dir: t.TempDir(), Log: slog.New(slog.DiscardHandler),
		Sealer: func(context.Context, auth.OrgID) (embedded.Sealer, error) { return unsealed{}, nil }})
	require.OK(t, err)
	defer func() { check(e.Close()) }()
	var committed sync.WaitGroup
	defer committed.Wait()
	filter, err := topic.ParseFilter("t/+")
	check(err)

	kept := map[string]bool{}
	for i := range 200 {
		text, payload := fmt.Sprint("t/", i*7%30), []byte("x")
		if i%4 == 3 {
			payload = nil
		}
		name, err := topic.ParseName(text)
		check(err)
		committed.Add(1)
		e.Publish(t.Context(), &engine.Message{Org: "a", Topic: name, Payload: payload, QoS: 1, Retain: true}, func(err error) {
			check(err)
			committed.Done()
		})
		kept[text] = payload != nil

		after := []string{"", "a", "t/1", "t/15", "z"}[i%5]
		var got, want []string
		for text, there := range kept {
			if there && text > after {
				want = append(want, text)
			}
		}
		slices.Sort(want)
		for info, err := range e.ListRetained(t.Context(), "a", filter, after) {
			if err != nil || info.Size != 1 || info.Received.IsZero() {
				t.Fatal(info, err)
			}
			got = append(got, info.Topic.String())
		}
		if !slices.Equal(got, want) {
			t.Fatalf("after %q: got %q, want %q", after, got, want)
		}
	}
}
