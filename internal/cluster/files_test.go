package cluster

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/cluster/replica"
)

// changeFiles calls fn with the files of control's leader, and returns its error.
func changeFiles(t *testing.T, nodes []*testNode, fn func(replica.FileWriter) error) (result error) {
	t.Helper()
	asLeader(t, nodes, Control, func(l *Leader) error {
		files, err := replica.WriteControl(l.Leader).Files()
		if err == nil {
			result = fn(files)
		}
		return err
	})
	return result
}

func putFile(t *testing.T, nodes []*testNode, name, content string) error {
	t.Helper()
	return changeFiles(t, nodes, func(w replica.FileWriter) error { return w.Put(name, int64(len(content)), strings.NewReader(content)) })
}

func (n *testNode) files(t *testing.T) []string {
	t.Helper()
	paths, err := filepath.Glob(filepath.Join(groupDir(n.dir, Control), "state-*", replica.FilesFolder, "org", "*"))
	require.OK(t, err)
	return paths
}

func TestFilesAreCopiedBesideTheLog(t *testing.T) {
	t.Parallel()
	nodes := threeNodes(t)
	leader, followers := without(nodes, nodes[0].leaderOf(t, Control))
	large := strings.Repeat("firmware", 1<<18)
	before := leader.localStatus(Control).Written
	require.OK(t, followers[0].stop())
	require.OK(t, putFile(t, nodes, "org/large", large))
	require.OK(t, putFile(t, nodes, "org/replaced", "first"))
	require.OK(t, putFile(t, nodes, "org/replaced", "second"))
	require.OK(t, putFile(t, nodes, "org/removed", "gone"))
	require.OK(t, changeFiles(t, nodes, func(w replica.FileWriter) error { return w.Remove("org/removed") }))
	if logged := leader.localStatus(Control).Written - before; logged > int64(len(large))/100 {
		t.Errorf("the log took %d bytes", logged)
	}

	// A follower applies changes after their commit, and needs its staged files until then.
	committed := leader.localStatus(Control).Commit
	require.EventuallyOK(t, time.Minute, "the follower has applied the changes", func() error {
		if applied := followers[1].localStatus(Control).Applied; applied < committed {
			return fmt.Errorf("it has %d of %d", applied, committed)
		}
		return nil
	})

	// With one node down and one that cannot write, there is no majority for a file.
	stage := string(followers[1].stage())
	require.OK(t, os.RemoveAll(stage))
	require.OK(t, os.WriteFile(stage, nil, 0o600))
	refused(t, putFile(t, nodes, "org/refused", "x"), "too few nodes")
	require.OK(t, os.Remove(stage))

	back := followers[0].restart(t)
	nodes = []*testNode{leader, followers[1], back}
	awaitHealthy(t, nodes)
	leader.awaitEqual(t, Control)
	paths := back.files(t)
	if len(paths) != 2 {
		t.Fatalf("the node that was away has %v", paths)
	}

	require.OK(t, os.WriteFile(paths[0], []byte("rotten"), 0o600))
	awaitRepair(t, nodes, Control, back.ID())
	if content, err := os.ReadFile(back.files(t)[0]); string(content) != large {
		t.Errorf("after the repair: %d bytes, %v", len(content), err)
	}
}
