package brokerlink

import (
	"context"
	"net"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/sleep"
	"github.com/keepmq/keepmq/internal/broker"
	"github.com/keepmq/keepmq/internal/cluster/rpc"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/mqtt/auth/catchup"
)

// replicaAt65 has applied the index 65. It does not know the client "new", and hangs on "frozen".
func replicaAt65(ctx context.Context, readIndex uint64, c auth.Credentials) (Admission, error) {
	if c.ClientID == "frozen" {
		<-ctx.Done()
	}
	if c.ClientID == "new" {
		return Admission{}, auth.ErrPasswordTried
	}
	if readIndex > 65 {
		return Admission{}, errNoReplica
	}
	return Admission{Grant: auth.NewGrant(auth.Spec{Ref: auth.Ref{Credential: "replica"}}), Newest: catchup.Position{Seq: 9}}, nil
}

// leasedFront returns a front with replicaAt65, and with a lease for a minute.
func leasedFront(t *testing.T, control *rpc.Mux) *Front {
	near, far := net.Pipe()
	conn := rpc.Open(far, control)
	t.Cleanup(func() { conn.Close() })
	f := NewFront(FrontConfig{CheckReplica: replicaAt65, HasReplica: func() bool { return false }})
	f.link, f.broker = &uplink{conn: rpc.Open(near, nil)}, new(broker.Broker)
	f.extend(f.link, pong{ReadIndex: 65}, time.Minute)
	return f
}

func TestControlSeesEachFailedPasswordOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var compared, recorded atomic.Int64
		var control rpc.Mux
		verify.Handle(&control, func(ctx context.Context, _ login) (verdict, error) {
			if sleep.For(ctx, 100*time.Millisecond) {
				recorded.Add(1)
			}
			return verdict{}, errs.E(errs.Unauthenticated, "refusal 7")
		})
		storing, f := leasedFront(t, &control), leasedFront(t, &control)
		storing.cfg.CheckReplica = func(context.Context, uint64, auth.Credentials) (Admission, error) {
			compared.Add(1)
			return Admission{}, auth.ErrPasswordTried
		}
		near, far := net.Pipe()
		go storing.ServeReplica(far)
		link := &replicaLink{conn: rpc.Open(near, nil)}
		defer link.conn.Close()
		f.link.replica.Store(link)
		wrong := auth.Credentials{HasPassword: true}
		expect := func(name string, want int64) {
			time.Sleep(time.Second)
			if c, r := compared.Swap(0), recorded.Swap(0); c != want || r != want {
				t.Errorf("%s: %d passwords were compared and %d recorded, want %d", name, c, r, want)
			}
		}

		if _, err := f.Verify(t.Context(), wrong); errs.Message(err) != "refusal 7" {
			t.Errorf("got %v, want control's refusal", err)
		}
		expect("an ordinary broker", 1)

		ctx, cancel := context.WithTimeout(t.Context(), time.Millisecond)
		defer cancel()
		for range 3 * maxChecking {
			go func() { _, _ = link.check(ctx, 65, wrong) }()
		}
		expect("a broker that hangs up, and never asks control", maxChecking)

		time.Sleep(time.Minute)
		_, _ = link.check(t.Context(), 65, wrong)
		expect("a replica without a lease", 0)
	})
}

// A replica that is behind must not refuse a new client. Compare hashicorp/consul#23732 and hashicorp/nomad#17834.
func TestWhoChecksALogin(t *testing.T) {
	var control rpc.Mux
	verify.Handle(&control, func(context.Context, login) (verdict, error) {
		return verdict{Grant: &auth.Spec{Ref: auth.Ref{Credential: "control"}}}, nil
	})
	for _, remote := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			f := leasedFront(t, &control)
			if remote {
				storing := leasedFront(t, &control)
				f.cfg.DialReplica = func(context.Context) (net.Conn, error) {
					near, far := net.Pipe()
					go storing.ServeReplica(far)
					return near, nil
				}
				f.cfg.CheckReplica = func(context.Context, uint64, auth.Credentials) (Admission, error) { return Admission{}, errNoReplica }
				go f.keepReplicaLink(t.Context(), f.link)
			}
			expect := func(readIndex uint64, client, want string) {
				t.Helper()
				f.extend(f.link, pong{ReadIndex: readIndex}, time.Minute)
				synctest.Wait()
				g, err := f.Verify(t.Context(), auth.Credentials{ClientID: client, HasPassword: true})
				if err != nil || g.Ref().Credential != want {
					t.Fatalf("remote %v: %s at %d was not checked by %s: %v", remote, client, readIndex, want, err)
				}
			}
			expect(0, "known", "control") // of an earlier release, or with PostgreSQL
			expect(65, "known", "replica")
			expect(65, "new", "control")
			expect(70, "known", "control")
			if reported, _ := f.facts.take(); len(reported) != 1 || f.link.cursor.get().Newest.Seq != 9 {
				t.Errorf("the front reports %v, and is at %v", reported, f.link.cursor.get())
			}
			if remote {
				expect(65, "frozen", "control")
				time.Sleep(5 * time.Second)
				expect(65, "known", "replica")
				f.cfg.HasReplica = func() bool { return true }
				expect(65, "known", "control") // it asks its own replica now, which admits nobody
			}
			time.Sleep(time.Minute)
			if _, err := f.Verify(t.Context(), auth.Credentials{HasPassword: true}); err == nil {
				t.Error("a client is admitted without a lease")
			}
		})
	}
}

func TestReadIndexMovesOnlyWithRights(t *testing.T) {
	var applied uint64
	p := &peer{hub: NewHub(HubConfig{Applied: func() uint64 { return applied }})}
	at := func(told, newest int64) catchup.Cursor {
		return catchup.Cursor{Told: catchup.Position{Seq: told}, Newest: catchup.Position{Seq: newest}}
	}
	for _, step := range []struct {
		name string
		pong pong
		want uint64
	}{
		{"first lease", pong{Cursor: at(1, 1)}, 1},
		{"other writes", pong{Cursor: at(1, 1)}, 1},
		{"entry ahead of its change", pong{Cursor: at(1, 2)}, 3},
		{"change", pong{Cursor: at(1, 2), Changes: make([]auth.Change, 1)}, 4},
		{"change of everybody", pong{Cursor: at(1, 2), Missed: true}, 5},
		{"entry announced", pong{Cursor: at(2, 2)}, 6},
		{"unknown outcome", pong{Cursor: at(0, 2)}, 0},
	} {
		applied++
		if got := p.readIndexFor(step.pong); got != step.want {
			t.Errorf("%s: got %d, want %d", step.name, got, step.want)
		}
	}
}

func TestBusyFrontReportsInBatches(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var calls, received atomic.Int64
		var control rpc.Mux
		report.Handle(&control, func(_ context.Context, facts []fact) (none, error) {
			calls.Add(1)
			received.Add(int64(len(facts)))
			return none{}, nil
		})
		near, far := net.Pipe()
		defer rpc.Open(far, &control).Close()
		q := &NewFront(FrontConfig{}).facts
		go q.run(t.Context(), rpc.Open(near, nil))
		for range 2000 {
			q.add(fact{Connected: &broker.Connect{}})
			time.Sleep(time.Millisecond)
		}
		time.Sleep(time.Second)
		q.add(fact{Connected: &broker.Connect{}}) // it is quiet again, so this one does not wait
		synctest.Wait()
		if received.Load() != 2001 || calls.Load() > 125 {
			t.Errorf("%d facts arrived in %d calls", received.Load(), calls.Load())
		}
	})
}
