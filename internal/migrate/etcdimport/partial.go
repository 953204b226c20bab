package etcdimport

import (
	"fmt"

	"github.com/keelson-db/keelson/internal/migrate/etcddir"
)

// PartialError returns the error for an import that would leave data out. flag names the flag that permits such an
// import.
func PartialError(omissions etcddir.Omissions, flag string) error {
	return fmt.Errorf("the import would leave out %s. "+
		"Copy what is still needed to keys of the v3 API while the etcd runs, then add %s to import the rest",
		omissions, flag)
}

// checkComplete returns an error if the import would leave data out, unless Partial allows that.
func (o *Options) checkComplete(d *etcddir.Dir) error {
	omissions, err := d.Omissions()
	if err != nil || len(omissions) == 0 {
		return err
	}
	if !o.Partial {
		return PartialError(omissions, "--import-partial")
	}
	o.Log.Warn("the import leaves data out, as --import-partial allows: it remains only in the files of the etcd",
		"left-out", omissions.String())
	return nil
}
