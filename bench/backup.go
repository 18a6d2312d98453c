package main

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"time"

	"filippo.io/age"
)

// backupRow backs up and restores two amounts of queued messages, and measures latency beside a backup.
// On another server it compares an incremental backup with a full one.
func backupRow(ctx context.Context, b *bench, r *Result) error {
	return b.each(ctx, r, onlyOurs, func(p Peer) error {
		if err := b.withBackups(ctx, p, func(k backups) error { return k.queued(ctx, b, r) }); err != nil {
			return err
		}
		return b.withBackups(ctx, p, func(k backups) error { return k.incremental(ctx, r) })
	})
}

// withBackups runs a fresh server that has a backup key.
func (b *bench) withBackups(ctx context.Context, p Peer, use func(backups) error) error {
	return b.fresh(ctx, p, "", func(broker *Broker) error {
		key, err := age.GenerateX25519Identity()
		if err != nil {
			return err
		}
		k := backups{broker, broker.proc.cmd.Dir}
		if err := os.WriteFile(filepath.Join(k.dir, "key.txt"), []byte(key.String()), 0o600); err != nil {
			return err
		}
		if err := k.api.post(ctx, "/backups/key", map[string]string{"recipient": key.Recipient().String()}, nil); err != nil {
			return err
		}
		return use(k)
	})
}

type backups struct {
	*Broker
	dir string
}

// place returns the backup target's folder.
func (k backups) place() string { return filepath.Join(k.dir, "usb") }

// queued measures full backups and restores of queued messages.
func (k backups) queued(ctx context.Context, b *bench, r *Result) error {
	for _, step := range []func() error{
		func() error { return k.queue(ctx, 0, 100) },
		func() error { return k.speed(ctx, r, "100 MiB") },
		func() error { return k.latency(ctx, b, r) },
		func() error { return k.queue(ctx, 100, 1000) },
		func() error { return k.speed(ctx, r, "1000 MiB") },
	} {
		if err := step(); err != nil {
			return err
		}
	}
	return nil
}

func queueTopic(session int) string { return fmt.Sprint("bench/backup/", session) }

// queue creates offline sessions, each with one MiB of queued messages.
func (k backups) queue(ctx context.Context, from, to int) error {
	topic := func(i int) string { return queueTopic(from + i) }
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
	if err := k.publish(ctx, to-from, topic); err != nil {
		return err
	}
	return pause(ctx, 10*time.Second) // for compactions
}

// publish sends one MiB to each of n topics.
func (k backups) publish(ctx context.Context, n int, topic func(int) string) error {
	l, err := connectLoad(ctx, k.Broker, shape{name: "backup-", pubs: n, qos: 1, window: 2, size: largePayload, topic: topic})
	if err != nil {
		return err
	}
	defer l.close()
	_, err = l.exactly(n << 20 / largePayload)
	return err
}

// full makes a backup into an empty target, and calls meanwhile once the backup has begun.
func (k backups) full(ctx context.Context, meanwhile func() error) error {
	if err := os.RemoveAll(k.place()); err != nil {
		return err
	}
	if err := os.Mkdir(k.place(), 0o700); err != nil {
		return err
	}
	if err := exec.CommandContext(ctx, "sync", "-f", k.place()).Run(); err != nil {
		return err
	}
	return k.backUp(ctx, meanwhile)
}

// backUp makes a backup, and calls meanwhile when it has begun.
func (k backups) backUp(ctx context.Context, meanwhile func() error) error {
	var job struct {
		ID, Error string
		Done      bool
	}
	request := map[string]any{"to": map[string]string{"address": k.place()}, "take_over": true}
	if err := k.api.post(ctx, "/backups", request, &job); err != nil {
		return err
	}
	err := meanwhile()
	for err == nil && !job.Done {
		err = errors.Join(pause(ctx, 25*time.Millisecond), k.api.call(ctx, http.MethodGet, "/backups/jobs/"+job.ID, nil, &job))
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
	plain, err := k.plainArchive(ctx)
	if err != nil {
		return err
	}
	r.add("tar, zstd and age "+size+", s", k.Peer.Name(), plain.Seconds())
	steps := [][]string{{"restore", k.proc.cmd.Path, "restore", "--from", "usb", "--data", "new"}, {"cp and sync", "sh", "-c", "cp -r usb new && sync -f new"}}
	for _, step := range steps {
		c := exec.CommandContext(ctx, step[1], step[2:]...)
		c.Dir, start = k.dir, time.Now()
		peak, err := runForPeakMemory(c)
		if err != nil {
			return err
		}
		r.add(step[0]+" "+size+", s", k.Peer.Name(), time.Since(start).Seconds())
		if step[0] == "restore" {
			r.add("restore "+size+", peak MiB", k.Peer.Name(), float64(peak>>20))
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
