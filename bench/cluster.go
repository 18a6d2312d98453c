package main

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
)

// cluster is three KeepMQ nodes on this machine. Clients connect to each in turn, as
// behind a load balancer, so two thirds of them are relayed.
type cluster struct{ keepmq }

func (cluster) Name() string { return "Cluster" }

func (cluster) About(context.Context) string {
	return "three KeepMQ nodes that share the cores and the disk; CPU and memory are their sum"
}

func (c cluster) Start(ctx context.Context, dir string) (*Broker, error) {
	b, err := c.keepmq.Start(ctx, dir)
	if err != nil {
		return nil, err
	}
	b.Peer, b.again = c, nil
	if err := c.grow(ctx, b, dir); err != nil {
		b.Stop()
		return nil, fmt.Errorf("form a cluster: %w", err)
	}
	return b, nil
}

func (c cluster) grow(ctx context.Context, b *Broker, dir string) error {
	command := func(out any, args ...string) error {
		text, err := exec.CommandContext(ctx, c.path, append([]string{"cluster", "--json", "--data", filepath.Join(dir, "data")}, args...)...).CombinedOutput()
		if err != nil {
			return fmt.Errorf("%w: %s", err, text)
		}
		return json.Unmarshal(text, out)
	}
	var addresses [3]string
	for i := range addresses {
		port, err := freePort()
		if err != nil {
			return err
		}
		addresses[i] = fmt.Sprint("127.0.0.1:", port)
	}
	if err := command(new(any), "init", "--address", addresses[0]); err != nil {
		return err
	}
	for _, address := range addresses[1:] {
		var invite struct{ Address, Code string }
		if err := command(&invite, "invite"); err != nil {
			return err
		}
		home, err := os.MkdirTemp(dir, "node-")
		if err != nil {
			return err
		}
		proc, s, err := c.serve(ctx, home, "--join", invite.Address, "--code", invite.Code, "--cluster-address", address)
		if err != nil {
			return err
		}
		b.others = append(b.others, &Broker{Addr: s.mqtt(), proc: proc})
	}
	return b.proc.await(ctx, func(context.Context) error {
		var status struct{ Problems []any }
		if err := command(&status, "status"); err != nil || len(status.Problems) > 0 {
			return fmt.Errorf("not healthy: %v, %v", status.Problems, err)
		}
		return command(new(any), "balance") // or groups would move during the run
	})
}
