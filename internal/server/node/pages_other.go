//go:build !linux

package node

func preferLarge(uintptr, uintptr, bool) {}
