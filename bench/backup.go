package main

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"time"

	"filippo.io/age"
)

// backupRow backs up and restores two amounts of queued messages, and measures latency beside a backup.
func backupRow(ctx context.Context, b *bench, r *Result) error {
	return b.each(ctx, r, onlyOurs, func(p Peer) error {
		return b.fresh(ctx, p, "", func(broker *Broker) error {
			key, err := age.GenerateX25519Identity()
			if err != nil {
				return err
			}
			k := backups{broker, broker.proc.cmd.Dir}
			err = errors.Join(os.WriteFile(filepath.Join(k.dir, "key.txt"), []byte(key.String()), 0o600),
				k.api.post(ctx, "/backups/key", map[string]string{"recipient": key.Recipient().String()}, nil))
			for _, step := range []func() error{
				func() error { return k.queue(ctx, 0, 100) },
				func() error { return k.speed(ctx, r, "100 MiB") },
				func() error { return k.latency(ctx, b, r) },
				func() error { return k.queue(ctx, 100, 1000) },
				func() error { return k.speed(ctx, r, "1000 MiB") },
			} {
				if err == nil {
					err = step()
				}
			}
			return err
		})
	})
}

type backups struct {
	*Broker
	dir string
}

// queue leaves sessions behind with one MiB each.
func (k backups) queue(ctx context.Context, from, to int) error {
	topic := func(i int) string { return fmt.Sprint("bench/backup/", from+i) }
	_, err := k.open(ctx, to-from, func(i int) (*client, error) {
		c, err := k.dial(ctx, i, sessionID(0, from+i), false)
		if err != nil {
			return nil, err
		}
		return nil, errors.Join(c.subscribe(topic(i), 1), c.leave())
	})
	if err != nil {
		return err
	}
	l, err := connectLoad(ctx, k.Broker, shape{name: "backup-", pubs: to - from, qos: 1, window: 2, size: largePayload, topic: topic})
	if err != nil {
		return err
	}
	defer l.close()
	_, err = l.exactly((to - from) << 20 / largePayload)
	return errors.Join(err, pause(ctx, 10*time.Second)) // for compactions
}

// full makes a full backup, and calls meanwhile when it has begun.
func (k backups) full(ctx context.Context, meanwhile func() error) error {
	usb := filepath.Join(k.dir, "usb")
	var job struct {
		ID, Error string
		Done      bool
	}
	err := errors.Join(os.RemoveAll(usb), os.Mkdir(usb, 0o700), exec.CommandContext(ctx, "sync", "-f", usb).Run(),
		k.api.post(ctx, "/backups", map[string]any{"to": map[string]string{"address": usb}, "take_over": true}, &job), meanwhile())
	for err == nil && !job.Done {
		err = errors.Join(pause(ctx, 100*time.Millisecond), k.api.call(ctx, http.MethodGet, "/backups/jobs/"+job.ID, nil, &job))
	}
	if job.Error != "" {
		return errors.New(job.Error)
	}
	return err
}

func (k backups) speed(ctx context.Context, r *Result, size string) error {
	start := time.Now()
	if err := k.full(ctx, func() error { return nil }); err != nil {
		return err
	}
	r.add("back up "+size+", s", k.Peer.Name(), time.Since(start).Seconds())
	steps := [][]string{{"restore", k.proc.cmd.Path, "restore", "--from", "usb", "--data", "new"}, {"cp and sync", "sh", "-c", "cp -r usb new && sync -f new"}}
	for _, step := range steps {
		c := exec.CommandContext(ctx, step[1], step[2:]...)
		c.Dir, start = k.dir, time.Now()
		if out, err := c.CombinedOutput(); err != nil {
			return fmt.Errorf("%w: %s", err, out)
		}
		r.add(step[0]+" "+size+", s", k.Peer.Name(), time.Since(start).Seconds())
		if used, ok := c.ProcessState.SysUsage().(*syscall.Rusage); ok && step[0] == "restore" {
			r.add("restore "+size+", peak MiB", k.Peer.Name(), float64(used.Maxrss>>10))
		}
		if err := os.RemoveAll(filepath.Join(k.dir, "new")); err != nil {
			return err
		}
	}
	return nil
}

func (k backups) latency(ctx context.Context, b *bench, r *Result) error {
	l, err := connectLoad(ctx, k.Broker, pairs(1))
	if err != nil {
		return err
	}
	defer l.close()
	for n := 0; n < b.rounds && err == nil; n++ {
		measure := func(name string) error {
			m, err := l.steady(steadyRate, b.seconds, b.watch(r.Name, k.Broker, n))
			if err == nil {
				r.add(name, k.Peer.Name(), float64(percentile(m.latency, 0.99))/float64(time.Millisecond))
			}
			return err
		}
		err = errors.Join(measure("p99 alone, ms"), k.full(ctx, func() error { return measure("p99 during a backup, ms") }))
	}
	return err
}
