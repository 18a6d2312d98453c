package privatefile

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"unsafe"

	"golang.org/x/sys/windows"
)

// Create creates a private file for writing. It fails if the name exists.
func Create(name string) (*os.File, error) {
	return open(name, windows.GENERIC_WRITE, windows.CREATE_NEW)
}

// Append opens a file for appending. If it has to create the file, that is private.
func Append(name string) (*os.File, error) {
	return open(name, windows.FILE_GENERIC_WRITE&^windows.FILE_WRITE_DATA, windows.OPEN_ALWAYS)
}

func open(name string, access, disposition uint32) (*os.File, error) {
	descriptor, err := userOnly()
	if err != nil {
		return nil, err
	}
	wide, err := windows.UTF16PtrFromString(name)
	if err != nil {
		return nil, &fs.PathError{Op: "open", Path: name, Err: err}
	}
	security := windows.SecurityAttributes{SecurityDescriptor: descriptor}
	security.Length = uint32(unsafe.Sizeof(security))
	const share = windows.FILE_SHARE_READ | windows.FILE_SHARE_WRITE
	const attributes = windows.FILE_ATTRIBUTE_NORMAL | windows.FILE_FLAG_OPEN_REPARSE_POINT // follow no link
	handle, err := windows.CreateFile(wide, access, share, &security, disposition, attributes, 0)
	if err != nil {
		return nil, &fs.PathError{Op: "open", Path: name, Err: err}
	}
	return os.NewFile(uintptr(handle), name), nil
}

// Restrict makes an existing file private.
func Restrict(name string) error {
	descriptor, err := userOnly()
	if err != nil {
		return err
	}
	f, err := open(name, windows.READ_CONTROL|windows.WRITE_DAC, windows.OPEN_EXISTING)
	if err != nil {
		return err
	}
	defer f.Close()
	list, _, err := descriptor.DACL()
	if err != nil {
		return err
	}
	const parts = windows.DACL_SECURITY_INFORMATION | windows.PROTECTED_DACL_SECURITY_INFORMATION
	if windows.SetSecurityInfo(windows.Handle(f.Fd()), windows.SE_FILE_OBJECT, parts, nil, nil, list, nil) == nil {
		if private, _ := IsPrivate(name); private {
			return nil
		}
	}
	// Wine adds the folder's entries to that list. This call, which Microsoft advises against for files, does not.
	if err := windows.SetKernelObjectSecurity(windows.Handle(f.Fd()), parts, descriptor); err != nil {
		return &fs.PathError{Op: "restrict access to", Path: name, Err: err}
	}
	return nil
}

// IsPrivate reports whether only this user, the system and its administrators have access to a file.
func IsPrivate(name string) (bool, error) {
	user, err := currentUser()
	if err != nil {
		return false, err
	}
	descriptor, err := windows.GetNamedSecurityInfo(name, windows.SE_FILE_OBJECT, windows.DACL_SECURITY_INFORMATION)
	if err != nil {
		return false, &fs.PathError{Op: "read the access list of", Path: name, Err: err}
	}
	if descriptor == nil {
		return false, nil
	}
	list, _, err := descriptor.DACL()
	if err != nil && !errors.Is(err, windows.ERROR_OBJECT_NOT_FOUND) {
		return false, err
	}
	if list == nil {
		return false, nil // without a list, everybody has access
	}
	for i := range uint32(list.AceCount) {
		var entry *windows.ACCESS_ALLOWED_ACE
		if err := windows.GetAce(list, i, &entry); err != nil {
			return false, err
		}
		if admitsOthers(entry, user) {
			return false, nil
		}
	}
	return true, nil
}

func admitsOthers(entry *windows.ACCESS_ALLOWED_ACE, user *windows.SID) bool {
	if entry.Header.AceType != windows.ACCESS_ALLOWED_ACE_TYPE {
		return entry.Header.AceType != windows.ACCESS_DENIED_ACE_TYPE // a rarer kind may admit anybody
	}
	who := (*windows.SID)(unsafe.Pointer(&entry.SidStart))
	return !who.Equals(user) && !who.IsWellKnown(windows.WinLocalSystemSid) && !who.IsWellKnown(windows.WinBuiltinAdministratorsSid)
}

// userOnly returns an access list that inherits nothing (P), and gives full access (FA) to this user and the system (SY).
func userOnly() (*windows.SECURITY_DESCRIPTOR, error) {
	user, err := currentUser()
	if err != nil {
		return nil, err
	}
	return windows.SecurityDescriptorFromString("D:P(A;;FA;;;" + user.String() + ")(A;;FA;;;SY)")
}

func currentUser() (*windows.SID, error) {
	token, err := windows.GetCurrentProcessToken().GetTokenUser()
	if err != nil {
		return nil, fmt.Errorf("find the current user: %w", err)
	}
	return token.User.Sid, nil
}
