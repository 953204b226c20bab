package main

import (
	"context"
	"io/fs"
	"os"
	"path/filepath"
)

var backupBytes = metric{name: "stored in the backup", unit: "B", ownFigure: true}

func backupBytesGroup() group {
	return group{
		name: "backupbytes", sheet: sheetKubernetes, measure: measureBackupBytes, maxPairs: 1,
		rows: []row{{id: "backupbytes", title: "update of a pod of 5 KB, with a backup", metrics: []metric{backupBytes}}},
	}
}

// measureBackupBytes updates every pod once, and returns by how much each update has enlarged the backup.
func measureBackupBytes(ctx context.Context, r *run, p product) (block, error) {
	if p.slot != slotA { // etcd has no such backup
		return block{}, nil
	}
	dir, err := os.MkdirTemp(r.dir, "backup-")
	if err != nil {
		return nil, err
	}
	defer func() { _ = os.RemoveAll(dir) }()
	c, cleanup, err := r.freshCluster(ctx, p, "backupbytes", func(configs []memberConfig) {
		for i := range configs {
			configs[i].flags = []string{"--backup", "file://" + dir}
		}
	})
	if err != nil {
		return nil, err
	}
	defer cleanup()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	k, err := newKubeLoad(ctx, c, "pod", r.pods)
	if err != nil {
		return nil, err
	}
	before, err := backupSize(ctx, c.members[0], dir)
	if err != nil {
		return nil, err
	}
	if err := k.writeMany(ctx, k.pods, r.pods); err != nil {
		return nil, err
	}
	after, err := backupSize(ctx, c.members[0], dir)
	return block{"backupbytes": {backupBytes.name: float64(after-before) / float64(r.pods)}}, err
}

// backupSize returns the size of a backup's files in bytes, once it has all writes.
func backupSize(ctx context.Context, s *server, dir string) (size int64, err error) {
	if err := s.awaitBackup(ctx); err != nil {
		return 0, err
	}
	err = filepath.WalkDir(dir, func(_ string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			return err
		}
		info, err := entry.Info()
		if err == nil {
			size += info.Size()
		}
		return err
	})
	return size, err
}
