package rpc

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net"
	"net/netip"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/mqtt/quota"
	"github.com/keepmq/keepmq/internal/mqtt/topic"
	"github.com/keepmq/keepmq/internal/storage/engine"
)

type sample struct {
	Name   topic.Name
	Filter topic.Filter
	Limits quota.Limits
	Ref    auth.Ref
}

const (
	echo  Method[sample, sample] = "echo"
	note  Notice[[]byte]         = "note"
	flood Stream[int, []byte]    = "flood"
)

func echoing() *Mux {
	m := new(Mux)
	echo.Handle(m, func(_ context.Context, s sample) (sample, error) { return s, nil })
	return m
}

func open(t *testing.T, nc net.Conn, m *Mux) *Conn {
	c := Open(nc, m)
	t.Cleanup(func() { c.Close(); c.Wait() })
	return c
}

func linked(t *testing.T, m *Mux) *Conn {
	a, b := net.Pipe()
	open(t, b, m)
	return open(t, a, nil)
}

func full() sample {
	return sample{require.Value(topic.ParseName("a/b")), require.Value(topic.ParseFilter("a/#")), quota.Defaults(),
		auth.Ref{Client: "\xff", Expires: time.Unix(5, 7).UTC(), Address: netip.MustParseAddr("::1")}}
}

func TestValuesCrossAnIdleConnection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := linked(t, echoing())
		time.Sleep(time.Minute)
		if _, err := Method[int, int]("new").Call(t.Context(), c, 0); !errors.Is(err, ErrUnknownMethod) {
			t.Errorf("unknown method: %v", err)
		}
		for _, want := range []sample{{}, full()} {
			if got, err := echo.Call(t.Context(), c, want); got != want || err != nil {
				t.Errorf("got %v, %v; want %v", got, err, want)
			}
		}
	})
}

func TestErrorsKeepTheirMeaning(t *testing.T) {
	want := errs.Wrap(errs.Denied, errors.Join(engine.ErrEnded, quota.Exceeded(quota.OrgQueue, 7)), "no")
	var m Mux
	echo.Handle(&m, func(context.Context, sample) (sample, error) { return sample{}, want })
	_, err := echo.Call(t.Context(), linked(t, &m), sample{})
	l, v, _ := quota.ExceededBy(err)
	if err.Error() != want.Error() || errs.CodeOf(err) != errs.Denied || errs.Message(err) != "no" ||
		l != quota.OrgQueue || v != 7 || !errors.Is(err, engine.ErrEnded) || errors.Is(err, engine.ErrDropped) {
		t.Errorf("got %+v", ErrorOf(err))
	}
}

func TestSilentPeer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, _ := net.Pipe()
		began := time.Now()
		_, err := echo.Call(t.Context(), open(t, a, nil), sample{})
		if !errors.Is(err, ErrBroken) || errs.CodeOf(err) != errs.Unavailable || time.Since(began) != maxSilence {
			t.Errorf("%v after %v", err, time.Since(began))
		}
	})
}

func TestBacklogClosesTheConnection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, _ := net.Pipe()
		c := open(t, a, nil)
		for _, size := range []int{1, maxBacklog} {
			require.OK(t, note.Send(c, make([]byte, size)))
			synctest.Wait()
		}
		if note.Send(c, nil) == nil || c.Err() == nil {
			t.Error("the backlog is unbounded")
		}
	})
}

func TestNoticesPrecedeLaterCalls(t *testing.T) {
	m, want := echoing(), "in this order"
	var got []byte
	note.Handle(m, func(b []byte) { got = append(got, b...) })
	c := linked(t, m)
	for _, b := range []byte(want) {
		_ = note.Send(c, []byte{b})
	}
	if _, err := echo.Call(t.Context(), c, sample{}); err != nil || string(got) != want {
		t.Errorf("%q, %v", got, err)
	}
}

func TestStreamFollowsItsConsumer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, ended := echoing(), make(chan error, 1)
		var ahead atomic.Int64
		flood.Handle(m, func(_ context.Context, size int, send func([]byte) error) (err error) {
			for ; err == nil; ahead.Add(1) {
				err = send(make([]byte, size))
			}
			ended <- err
			return err
		})
		c, n := linked(t, m), 0
		for _, err := range flood.Call(t.Context(), c, window/8) {
			synctest.Wait()
			if _, other := echo.Call(t.Context(), c, sample{}); err != nil || other != nil || ahead.Add(-1) > 8 {
				t.Fatalf("%v, %v, %d items ahead", err, other, ahead.Load())
			}
			if n++; n == 30 {
				break
			}
		}
		if err := <-ended; !errors.Is(err, context.Canceled) {
			t.Errorf("the handler ended with %v", err)
		}
	})
}

func FuzzConn(f *testing.F) {
	for kind := range kindError {
		f.Add(frame{kind, 1, "echo", require.Value(Marshal(full()))}.append(nil))
	}
	f.Add(failure(1, quota.Exceeded(quota.OrgQueue, 1)).append(nil))
	f.Fuzz(func(t *testing.T, b []byte) {
		if got, err := readFrame(bytes.NewReader(b), maxBody); err == nil && !bytes.HasPrefix(b, got.append(nil)) {
			t.Error("the frame is written differently")
		}
		near, far := net.Pipe()
		c := Open(near, echoing())
		go func() {
			_, _ = readFrame(far, maxBody)
			go func() { _, _ = io.Copy(io.Discard, far) }()
			_, _ = far.Write(b)
			far.Close()
		}()
		_, _ = echo.Call(t.Context(), c, sample{})
		c.Wait()
	})
}
