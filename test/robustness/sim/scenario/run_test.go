//go:build linux

// Package scenario is one run of the simulator: a cluster, its clients, its faults and the checks.
// It needs the build that package sim makes, and so is skipped by go test.
package scenario

import (
	"context"
	"crypto/tls"
	"flag"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"runtime/pprof"
	"strings"
	"sync"
	"testing"
	"testing/cryptotest"
	"testing/synctest"
	"time"

	"github.com/keepmq/keepmq/test/robustness/sim/machine"
)

var (
	seed     = flag.Uint64("seed", 1, "chooses everything")
	onlyPlan = flag.Bool("plan", false, "only print the plan")
)

const (
	// faultTime is how long new faults and operations begin.
	faultTime = 90 * time.Second
	// recoveryTime is how long a cluster without faults may take to get well.
	recoveryTime = 2 * time.Minute
	// never is later than all moments of a run.
	never = time.Duration(math.MaxInt64 / 2)
)

// A run is all state of the simulation. Its moments are durations since began.
type run struct {
	plan    plan
	began   time.Time
	network *machine.Network
	hosts   int // the number of machines

	schedule, history, log *os.File
	violations             int

	nodes []*node // also those that were removed
	tls   *tls.Config
	token string // the administrator's
	orgs  []*org

	faults    int             // that are in effect
	lastFault time.Duration   // when one last ended
	coming    []time.Duration // when the next ones begin, and never
	calm      bool            // no new fault may begin
	skewed    bool            // a clock is wrong
	gaps      []gap
	ending    bool // clients begin nothing new
	clients   sync.WaitGroup
}

// TestRun writes its results to the working directory, and has its disks in the temporary one.
func TestRun(t *testing.T) {
	if !machine.Available {
		t.Skip("go test ./test/robustness/sim runs this")
	}
	cryptotest.SetGlobalRandom(t, *seed)
	synctest.Test(t, func(*testing.T) {
		time.Sleep(time.Until(time.Date(2026, 1, 5, 0, 0, 0, 0, time.UTC)))
		r := &run{began: time.Now(), network: machine.NewNetwork(*seed), coming: []time.Duration{never}}
		r.plan = drawPlan()
		if *onlyPlan {
			fmt.Println(r.plan)
			os.Exit(0)
		}
		r.schedule, r.history, r.log = create("schedule.txt"), create("history.txt"), create("log.txt")
		<-r.newMachine("main").Start(func(context.Context) { r.play() }).Exited
		r.exit()
	})
}

func (r *run) play() {
	r.announce("seed %d: %v", *seed, r.plan)
	r.foundCluster()
	for _, o := range r.orgs {
		o.startClients()
	}
	time.Sleep(2 * time.Second)

	var troubles sync.WaitGroup
	end := r.now() + faultTime
	troubles.Go(func() { r.injectFaults(end) })
	troubles.Go(func() { r.operate(end) })
	troubles.Wait()

	r.awaitHealthy()
	r.orgs[0].growUnderClient()
	r.ending = true
	stuck := time.AfterFunc(recoveryTime, func() { r.abort("the clients cannot finish on a healthy cluster") })
	r.clients.Wait()
	stuck.Stop()
	for _, o := range r.orgs {
		o.check()
	}
	r.checkReplicas()
}

func create(name string) *os.File {
	f, err := os.Create(name)
	if err != nil {
		panic(err)
	}
	return f
}

func (r *run) newMachine(site string) *machine.Machine {
	r.hosts++
	address := fmt.Sprintf("10.0.%d.%d", r.hosts/256, r.hosts%256)
	return r.network.Add(address, site, filepath.Join(os.TempDir(), address))
}

func (r *run) now() time.Duration { return time.Since(r.began) }

func (r *run) write(to *os.File, format string, args ...any) {
	line := strings.ReplaceAll(fmt.Sprintf(format, args...), os.TempDir(), "") // that path differs from run to run
	fmt.Fprintf(to, "%8.3f %s\n", r.now().Seconds(), line)
}

// announce adds a fault or an operation to the schedule, and to the other files for orientation.
func (r *run) announce(format string, args ...any) {
	r.write(r.schedule, format, args...)
	r.write(r.history, "== "+format, args...)
	r.write(r.log, "== "+format, args...)
}

// violate reports a broken promise. The text begins with its kind and a colon.
func (r *run) violate(format string, args ...any) {
	r.violations++
	r.write(r.history, "!! "+format, args...)
	if r.violations <= 5 {
		r.write(os.Stdout, format, args...)
	}
}

// abort ends a run that cannot go on.
func (r *run) abort(format string, args ...any) {
	r.violate("stuck: "+format, args...)
	_ = pprof.Lookup("goroutine").WriteTo(create("goroutines.txt"), 1) // it is only a help
	r.exit()
}

func (r *run) must(err error) {
	if err != nil {
		r.abort("%v", err)
	}
}

// exit ends the real process. The bubble cannot end, because it holds the goroutines of killed processes.
func (r *run) exit() {
	messages := 0
	for _, o := range r.orgs {
		messages += len(o.messages)
	}
	fmt.Printf("%.0f simulated seconds, %d nodes, %d messages, %d violations\n", r.now().Seconds(), len(r.nodes), messages, r.violations)
	os.Exit(min(r.violations, 1))
}

// retry calls try until it succeeds or the limit has passed. It pauses for seconds, because each attempt costs real time and a pause does not.
func retry(limit time.Duration, try func() error) error {
	for began := time.Now(); ; time.Sleep(time.Second + time.Since(began)/8) {
		if err := try(); err == nil || time.Since(began) > limit {
			return err
		}
	}
}
