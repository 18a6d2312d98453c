package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"time"

	"filippo.io/age"
)

// plainArchive times what an operator would do without our backups: tar, zstd and age on the data folder, synced to the same disk.
func (k backups) plainArchive(ctx context.Context) (time.Duration, error) {
	key, err := age.GenerateX25519Identity()
	if err != nil {
		return 0, err
	}
	file, err := os.Create(filepath.Join(k.dir, "data.tar.zst.age"))
	if err != nil {
		return 0, err
	}
	start := time.Now()
	err = k.pack(ctx, file, key.Recipient())
	err = errors.Join(err, file.Sync())
	elapsed := time.Since(start)
	return elapsed, errors.Join(err, file.Close(), os.Remove(file.Name()))
}

func (k backups) pack(ctx context.Context, to io.Writer, recipient age.Recipient) error {
	encrypted, err := age.Encrypt(to, recipient)
	if err != nil {
		return err
	}
	tar := exec.CommandContext(ctx, "tar", "--zstd", "--ignore-failed-read", "-cf", "-", "-C", k.dir, "data")
	tar.Stdout = encrypted
	const filesChanged = 1 // the server is running
	if err := tar.Run(); err != nil && tar.ProcessState.ExitCode() != filesChanged {
		return fmt.Errorf("tar: %w", err)
	}
	return encrypted.Close()
}
