package main

import (
	"errors"
	"fmt"
	"strconv"
	"time"
)

// A node is one process's part of a replicated log. Its methods fail unless it leads.
type node interface {
	// form succeeds once there are three replicas.
	form() error
	put(change []byte) error
	all() (map[string]bool, error)
}

var (
	engines     = map[string]func(dir string, self int, addresses []string) (node, error){"etcd": openEtcd, "nats": openNATS}
	errNotReady = errors.New("not the leader of three")
)

// runNode answers trio.ask until its input ends. An empty line is a refusal.
func runNode(args []string) error {
	if len(args) != 6 || engines[args[0]] == nil {
		return errors.New("usage: consensus [-runs N]")
	}
	self, _ := strconv.Atoi(args[2])
	n, err := engines[args[0]](args[1], self, args[3:])
	if err != nil {
		return err
	}
	for {
		verb, number := "", 0
		if _, err := fmt.Scanln(&verb, &number); err != nil {
			return err
		}
		if result, err := answer(n, verb, number); err == nil {
			fmt.Print(result)
		}
		fmt.Println()
	}
}

func answer(n node, verb string, number int) (count int, err error) {
	switch verb {
	case "form":
		return 0, n.form()
	case "put":
		return 0, n.put(change(number))
	case "rate": // one commit at a time, as the engine's writer does it
		const seconds = 2
		for began, b := time.Now(), make([]byte, number); err == nil && time.Since(began) < seconds*time.Second; count++ {
			err = n.put(b)
		}
		return count / seconds, err
	}
	have, err := n.all()
	for i := range number {
		if !have[string(change(i))] {
			count++
		}
	}
	return count, err
}
