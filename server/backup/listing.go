package backup

import (
	"cmp"
	"context"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/holt-project/holt/server/backup/location"
	"github.com/holt-project/holt/server/backup/s3"
)

// StoredBackup is a scheduled backup in a location.
type StoredBackup struct {
	// Name is relative to the cluster's directory.
	Server, Name string
	Created      time.Time
	Size         int64
}

// ListStored returns the scheduled backups of all servers in a cluster's directory, the newest first. Backups that are dated
// in the future come last, because they were written before the clock was set back.
func ListStored(ctx context.Context, cluster location.Location) ([]StoredBackup, error) {
	servers, err := cluster.Directories(ctx)
	if err != nil {
		return nil, err
	}
	var past, future []StoredBackup
	firstFuture := firstFutureName()
	for _, server := range servers {
		if strings.HasPrefix(server, "_") { // no server's name does
			continue
		}
		files, err := cluster.Sub(server).List(ctx)
		if err != nil {
			return nil, err
		}
		for _, file := range files {
			created, scheduled := timeOf(file.Key)
			if !scheduled {
				continue
			}
			stored := StoredBackup{Server: server, Name: path.Join(server, file.Key), Created: created, Size: file.Size}
			if file.Key < firstFuture {
				past = append(past, stored)
			} else {
				future = append(future, stored)
			}
		}
	}
	slices.SortFunc(past, newestFirst)
	slices.SortFunc(future, newestFirst)
	return append(past, future...), nil
}

func newestFirst(a, b StoredBackup) int {
	return cmp.Or(b.Created.Compare(a.Created), strings.Compare(a.Server, b.Server))
}

// ListAt returns the files at an s3:// address or in a directory, except the backups of volumes. Each Key is a full address.
// In a bucket, the address may also be the start of a name.
func ListAt(ctx context.Context, store s3.Config, address string) ([]location.File, error) {
	files, err := listAddresses(ctx, store, address)
	key, inBucket := strings.CutPrefix(address, s3.Scheme)
	mayBeName := inBucket && strings.Contains(key, "/") && !strings.HasSuffix(key, "/")
	if err != nil || len(files) > 0 || !mayBeName {
		return files, err
	}
	files, _ = listAddresses(ctx, store, s3.Scheme+path.Dir(key)) // the credentials need not allow this
	return slices.DeleteFunc(files, func(file location.File) bool { return !strings.HasPrefix(file.Key, address) }), nil
}

func listAddresses(ctx context.Context, store s3.Config, address string) ([]location.File, error) {
	dir, err := location.Open(store, address)
	if err != nil {
		return nil, err
	}
	files, err := listWithout(ctx, dir, location.VolumesDir)
	for i := range files {
		files[i].Key = dir.Address(files[i].Key)
	}
	return files, err
}

// listWithout returns the complete files below dir, sorted by name. It does not enter directories with the skipped names.
func listWithout(ctx context.Context, dir location.Location, skipped ...string) ([]location.File, error) {
	files, err := dir.Files(ctx)
	if err != nil {
		return nil, err
	}
	files = slices.DeleteFunc(files, func(file location.File) bool { return dir.IsDirectory() && location.IsPartial(file.Key) })
	names, err := dir.Directories(ctx)
	if err != nil {
		return nil, err
	}
	for _, name := range names {
		leadsBack := name == "" || name == "." || name == ".." // a bucket allows such names
		isRootOnly := name == "lost+found"
		if leadsBack || isRootOnly || slices.Contains(skipped, name) {
			continue
		}
		nested, err := listWithout(ctx, dir.Sub(name), skipped...)
		if err != nil {
			return nil, err
		}
		for _, file := range nested {
			file.Key = name + "/" + file.Key
			files = append(files, file)
		}
	}
	slices.SortFunc(files, func(a, b location.File) int { return strings.Compare(a.Key, b.Key) })
	return files, nil
}
