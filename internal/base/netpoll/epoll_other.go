//go:build !linux

package netpoll

import (
	"errors"
	"net/netip"
)

type epoll struct{}

func (*epoll) open() error { return errors.ErrUnsupported }
func (*epoll) close()      {}
func (*epoll) park()       {}
func (*epoll) free()       {}

type events struct{ n int }

func (*events) at(int) (int, bool) { return 0, false }
func (*events) look(*epoll) bool   { return false }
func (*events) wait(*epoll) error  { return errors.ErrUnsupported }

type socket struct{}

func (*socket) local() netip.AddrPort       { return netip.AddrPort{} }
func (*socket) read([]byte) (int, error)    { return 0, errors.ErrUnsupported }
func (*socket) write([]byte) (int, error)   { return 0, errors.ErrUnsupported }
func (*socket) control(func(uintptr)) error { return errors.ErrUnsupported }
func (*socket) cork()                       {}
func (*socket) quickAck()                   {}
func (*socket) close()                      {}

func (*Conn) open() error     { return errors.ErrUnsupported }
func (*Conn) tellRoom() error { return errors.ErrUnsupported }

type table struct{}

func (*table) get(int) *Conn { return nil }
func (*table) remove(*Conn)  {}
