//go:build unix

package privatefile

import "os"

// Create creates a private file for writing. It fails if the name exists.
func Create(name string) (*os.File, error) {
	return os.OpenFile(name, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
}

// Append opens a file for appending. If it has to create the file, that is private.
func Append(name string) (*os.File, error) {
	return os.OpenFile(name, os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o600)
}

// Restrict makes an existing file private.
func Restrict(name string) error { return os.Chmod(name, 0o600) }

// IsPrivate reports whether only its owner has access to a file.
func IsPrivate(name string) (bool, error) {
	info, err := os.Stat(name)
	if err != nil {
		return false, err
	}
	return info.Mode().Perm()&0o077 == 0, nil
}
