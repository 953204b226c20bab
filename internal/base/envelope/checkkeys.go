package envelope

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
)

// CheckKeys returns an error if the keys may be the reason why the files in a directory cannot be read. A caller that
// finds them unreadable may call them damaged only if it returns nil.
//
// A key file knows which data keys it has wrapped. A command may answer with a wrong data key instead of failing, so a
// data key that came from a command counts as right only if it decrypts something.
func (f *FS) CheckKeys(dir string) error {
	names, err := f.List(dir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	proven := map[string]bool{} // by wrapped data key
	for _, name := range names {
		if f.kindOf(name) == plainFile {
			continue
		}
		wrapped, decrypts, err := f.tryKey(f.PathJoin(dir, name))
		if err != nil && !errors.Is(err, ErrDamaged) && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
		if NeedsCommand(wrapped) {
			proven[string(wrapped)] = proven[string(wrapped)] || decrypts
		}
	}
	for _, ok := range proven {
		if !ok {
			return fmt.Errorf("a data key from %s does not decrypt the files in %s: "+
				"the command has another key than when they were written, or they are damaged", f.keys, dir)
		}
	}
	return nil
}

// tryKey returns the wrapped data key of a file, and whether it decrypts the first frame. The key is nil for a file
// that has no encrypted frame.
func (f *FS) tryKey(path string) (wrapped []byte, decrypts bool, err error) {
	file, err := f.FS.Open(path)
	if err != nil {
		return nil, false, err
	}
	defer func() { err = errors.Join(err, file.Close()) }()
	x, encrypted, err := f.readHeader(file)
	if err != nil || !encrypted {
		return nil, false, err
	}
	b := make([]byte, x.head+sealedBytes)
	n, err := file.ReadAt(b, 0)
	if err != nil && !errors.Is(err, io.EOF) {
		return nil, false, err
	}
	if int64(n) <= x.head {
		return nil, false, nil
	}
	_, _, decrypts = x.open(new(frameBuffer), b[x.head:n], 0)
	return b[len(fileMagic)+2 : x.head-saltBytes], decrypts, nil
}
