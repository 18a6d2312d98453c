package standby

import (
	"bufio"
	"encoding/json"
	"errors"
	"os"
	"path"
)

// An output is a file of an export. Only its owner may read it.
type output struct {
	*bufio.Writer
	file *os.File
	name string
}

// openOutput opens a file to append to, and makes it and its folder if need be.
func openOutput(root *os.Root, name string) (*output, error) {
	if err := root.MkdirAll(path.Dir(name), 0o700); err != nil {
		return nil, err
	}
	f, err := root.OpenFile(name, os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o600)
	if err != nil {
		return nil, err
	}
	return &output{Writer: bufio.NewWriter(f), file: f, name: name}, nil
}

// close makes the file durable, since its source may be discarded next. o may be nil.
func (o *output) close() error {
	if o == nil {
		return nil
	}
	return errors.Join(o.Flush(), o.file.Sync(), o.file.Close())
}

// outputs keeps one file open at a time, however many organisations there are.
type outputs struct {
	root    *os.Root
	current *output
}

// to returns the file with that name, and closes any other. A new file starts with header.
func (o *outputs) to(name, header string) (*bufio.Writer, error) {
	if o.current != nil && o.current.name == name {
		return o.current.Writer, nil
	}
	if err := o.close(); err != nil {
		return nil, err
	}
	if _, err := o.root.Stat(name); err == nil {
		header = ""
	}
	next, err := openOutput(o.root, name)
	if err != nil {
		return nil, err
	}
	o.current = next
	_, err = next.WriteString(header)
	return next.Writer, err
}

// writeJSON appends v to a file, as one line.
func (o *outputs) writeJSON(name string, v any) error {
	w, err := o.to(name, "")
	if err != nil {
		return err
	}
	return json.NewEncoder(w).Encode(v)
}

func (o *outputs) close() error {
	err := o.current.close()
	o.current = nil
	return err
}
