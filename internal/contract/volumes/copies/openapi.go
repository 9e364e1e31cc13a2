package copies

// The methods in this file give the API's OpenAPI documents the names and descriptions that kubectl explain shows.

const modelPrefix = "dev.holt.volumes.v1."

// OpenAPIModelName names the type's schema.
func (VolumeCopies) OpenAPIModelName() string { return modelPrefix + "VolumeCopies" }

// OpenAPIModelName names the type's schema.
func (List) OpenAPIModelName() string { return modelPrefix + "VolumeCopiesList" }

// OpenAPIModelName names the type's schema.
func (Spec) OpenAPIModelName() string { return modelPrefix + "VolumeCopiesSpec" }

// OpenAPIModelName names the type's schema.
func (Copy) OpenAPIModelName() string { return modelPrefix + "Copy" }

// OpenAPIModelName names the type's schema.
func (Mirror) OpenAPIModelName() string { return modelPrefix + "Mirror" }

// SwaggerDoc describes the type and its fields.
func (VolumeCopies) SwaggerDoc() map[string]string {
	return map[string]string{
		"":         "VolumeCopies records the disk images of a sized or replicated volume, or of a volume snapshot. Holt manages it; to make changes, use holt volume.",
		"metadata": "Standard object's metadata. The name is that of the PersistentVolume.",
		"spec":     "The size, the copies and their states.",
	}
}

// SwaggerDoc describes the type and its fields.
func (List) SwaggerDoc() map[string]string {
	return map[string]string{"": "VolumeCopiesList is a list of VolumeCopies.", "metadata": "Standard list metadata.", "items": "The records."}
}

// SwaggerDoc describes the fields.
func (Spec) SwaggerDoc() map[string]string {
	return map[string]string{
		"request":  "The disk image size that the claim requests, in bytes.",
		"capacity": "The size of the file system, in bytes. It is zero until the volume is formatted or copied.",
		"fsType":   "ext4 or xfs. It is empty for volumeMode Block.",
		"source":   "The VolumeCopies object that the volume's initial content is copied from.",
		"mayPause": "Whether writes to the source may be paused while it is copied.",
		"snapshot": "Whether this is a volume snapshot.",
		"copies":   "The disk images, at most one on each node.",
		"lastMove": "The ID of the copy that the last move created.",
		"mirror":   "The state of a replicated volume.",
	}
}

// SwaggerDoc describes the fields.
func (Copy) SwaggerDoc() map[string]string {
	return map[string]string{
		"node":    "The node that has the disk image.",
		"id":      "The ID of the copy. Each new copy of the volume gets a higher ID.",
		"state":   "One of Current (has every acknowledged write), Stale (may be missing writes), Joining (being synced) or Retired (replaced).",
		"size":    "The disk space reserved for this copy, in bytes. It is zero until the disk image is created.",
		"problem": "The problem that the node has with this copy, and how to fix it.",
		"failed":  "Whether the disk image is missing, or its disk has failed.",
		"address": "The IP address at which a replicated volume's copy listens.",
		"moveTo":  "The node that this copy of a replicated volume should move to.",
	}
}

// SwaggerDoc describes the fields.
func (Mirror) SwaggerDoc() map[string]string {
	return map[string]string{
		"primary":      "The only node that may open the volume.",
		"inUse":        "Whether the volume might currently be open on the primary.",
		"counter":      "How many times the primary has declared its peer Stale.",
		"port":         "The TCP port on both nodes.",
		"secret":       "Authenticates the two copies to each other. The server replaces an empty secret by a random one.",
		"restored":     "Whether the record comes from a backup, and the copies have not reconnected since.",
		"lossAccepted": "Whether an administrator has allowed the primary to open a copy that may be missing writes.",
	}
}
