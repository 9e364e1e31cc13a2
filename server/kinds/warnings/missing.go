package warnings

// These warnings are for objects that Holt stores without acting on them.
const (
	NoCSI         = "Holt stores this object but does not call CSI drivers: use the default StorageClass for volumes"
	NoDevices     = "Holt stores this object but does not allocate devices to pods"
	NoFlowControl = "Holt stores this object but does not use it: the API is shared equally among users"
)
