package holtapi

import "slices"

// BackupStore is a place where a server retains backups: a directory on its disk, or the cluster's directory in S3.
type BackupStore struct {
	// Location is SERVER:DIRECTORY, or an s3:// address. If the server could not be asked, it is only SERVER.
	Location string `json:"location"`
	// Keys counts the backups by the ID of the key that encrypts them.
	Keys map[string]int `json:"keys,omitempty"`
	// Error says why the store could not be checked completely. Such a store may need any key.
	Error string `json:"error,omitempty"`
}

// BackupStores returns the stores of all servers. A store that several servers share appears once, with the highest counts
// and the first error that they report. A server that reports no store appears as a store with an error.
func (r KeyReport) BackupStores() []BackupStore {
	var all []BackupStore
	for _, server := range r.Servers {
		if len(server.Backups) == 0 {
			all = append(all, BackupStore{Location: server.Name, Keys: map[string]int{}, Error: "the server did not report them"})
		}
		for _, store := range server.Backups {
			at := slices.IndexFunc(all, func(known BackupStore) bool { return known.Location == store.Location })
			if at < 0 {
				at = len(all)
				all = append(all, BackupStore{Location: store.Location, Keys: map[string]int{}})
			}
			merged := &all[at]
			for id, count := range store.Keys {
				merged.Keys[id] = max(merged.Keys[id], count)
			}
			if merged.Error == "" {
				merged.Error = store.Error
			}
		}
	}
	return all
}
