//go:build linux

package machine

import (
	"bytes"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"os"
	"path/filepath"
	"syscall"
	"time"
)

// A Disk is a real folder, and a record of how much of it is durable. It promises what POSIX does:
// a file's content is durable once the file is synced, and its name once its folder is synced.
//
// For example, a program writes "a" to x.new, renames that to x, and syncs only the folder.
// After a power cut, x exists and may be empty.
type Disk struct {
	// Full makes every write fail that needs a new block.
	Full bool
	// Slow is added to the time of each sync.
	Slow time.Duration
	// OnSync, if set, is called before each sync, with the path below Dir. It may block the caller.
	OnSync func(path string)

	base   string
	mounts int
	inodes []*inode
	index  map[uint64]*inode // by number
}

// An inode is a file or folder.
type inode struct {
	handle  *os.File // keeps a deleted file readable, and its number unique
	mode    fs.FileMode
	content []byte   // of a file, as last synced
	written []extent // since then, in order
	entries []entry  // of a folder, as last synced
}

type extent struct{ from, to int64 }

type entry struct {
	name string
	*inode
}

// An Image is a copy of a disk.
type Image []imageFile // each folder comes before its content

type imageFile struct {
	path    string
	mode    fs.FileMode
	content []byte
}

func newDisk(base string) *Disk {
	d := &Disk{base: base}
	d.Restore(nil)
	return d
}

// Dir returns the folder in which the disk is mounted. It changes with each crash, which frees the dead processes' locks.
func (d *Disk) Dir() string { return filepath.Join(d.base, fmt.Sprint(d.mounts)) }

// inodeAt returns the record of the file at a path. A new one has nothing durable.
func (d *Disk) inodeAt(path string) *inode {
	info, err := os.Stat(path)
	check(err)
	number := info.Sys().(*syscall.Stat_t).Ino
	if d.index[number] == nil {
		handle, err := os.Open(path)
		check(err)
		d.index[number] = &inode{handle: handle, mode: info.Mode()}
		d.inodes = append(d.inodes, d.index[number])
	}
	return d.index[number]
}

func pathOfDescriptor(fd uintptr) string { return fmt.Sprint("/proc/self/fd/", fd) }

// list returns the present entries of a folder.
func (d *Disk) list(folder *inode) (entries []entry) {
	path := pathOfDescriptor(folder.handle.Fd())
	found, _ := os.ReadDir(path) // a deleted folder has none
	for _, e := range found {
		entries = append(entries, entry{e.Name(), d.inodeAt(filepath.Join(path, e.Name()))})
	}
	return entries
}

func (n *inode) size() int64 {
	info, err := n.handle.Stat()
	check(err)
	return info.Size()
}

// overlay copies extents of the present file into content, which grows if need be.
func (n *inode) overlay(content []byte, extents ...extent) []byte {
	size := n.size()
	for _, e := range extents {
		e.to = min(e.to, size)
		if e.from >= e.to {
			continue
		}
		content = append(content, make([]byte, max(e.to-int64(len(content)), 0))...)
		_, err := n.handle.ReadAt(content[e.from:e.to], e.from)
		check(err)
	}
	return content
}

func (d *Disk) sync(n *inode) {
	if n.mode.IsDir() {
		n.entries = d.list(n)
		return
	}
	grown := extent{int64(len(n.content)), n.size()}
	n.content = n.overlay(n.content, append(n.written, grown)...)[:grown.to]
	n.written = nil
}

// image copies the tree that two functions describe.
func (d *Disk) image(entries func(*inode) []entry, content func(*inode) []byte) (image Image) {
	var walk func(path string, folder *inode)
	walk = func(path string, folder *inode) {
		for _, e := range entries(folder) {
			file := imageFile{path: filepath.Join(path, e.name), mode: e.mode}
			if e.mode.IsDir() {
				image = append(image, file)
				walk(file.path, e.inode)
			} else {
				file.content = content(e.inode)
				image = append(image, file)
			}
		}
	}
	walk("", d.inodeAt(d.Dir()))
	return image
}

// Snapshot copies the disk with all writes, synced or not.
func (d *Disk) Snapshot() Image {
	return d.image(d.list, func(n *inode) []byte { return n.overlay(nil, extent{0, n.size()}) })
}

// Paths lists all files and folders.
func (d *Disk) Paths() (paths []string) {
	for _, file := range d.image(d.list, func(*inode) []byte { return nil }) {
		paths = append(paths, file.path)
	}
	return paths
}

// afterPowerCut draws one of the states that a power cut may leave. The folders have either their synced
// entries or their present ones. A file has its synced content, and sometimes its next writes, the last one torn.
func (d *Disk) afterPowerCut() Image {
	entries := func(n *inode) []entry { return n.entries }
	if rand.N(3) == 0 {
		entries = d.list
	}
	return d.image(entries, func(n *inode) []byte {
		if len(n.written) == 0 || rand.N(3) != 0 {
			return n.content
		}
		whole := rand.N(len(n.written))
		torn := n.written[whole]
		torn.to = (torn.from + rand.N(torn.to-torn.from+1)) / sectorSize * sectorSize
		return n.overlay(bytes.Clone(n.content), append(n.written[:whole:whole], torn)...)
	})
}

// Restore replaces the content of the disk, all of which is then durable. No process may be running.
func (d *Disk) Restore(image Image) {
	for _, n := range d.inodes {
		check(n.handle.Close())
	}
	check(os.RemoveAll(d.Dir()))
	d.mounts++
	d.inodes, d.index = nil, map[uint64]*inode{}
	check(os.MkdirAll(d.Dir(), 0o700))
	for _, file := range image {
		path := filepath.Join(d.Dir(), file.path)
		if file.mode.IsDir() {
			check(os.Mkdir(path, file.mode.Perm()))
		} else {
			check(os.WriteFile(path, file.content, file.mode.Perm()))
		}
	}
	d.sync(d.inodeAt(d.Dir()))
	for _, file := range image {
		d.sync(d.inodeAt(filepath.Join(d.Dir(), file.path)))
	}
}

// check ends the simulation if the real disk fails.
func check(err error) {
	if err != nil {
		panic(err)
	}
}
