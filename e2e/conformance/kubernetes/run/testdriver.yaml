# What the test driver of e2e/programs/csi claims, for the suite's External.Storage tests.
StorageClass: {FromExistingClassName: test.csi.holt.dev}
VolumeAttributesClass: {FromExistingClassName: test.csi.holt.dev}
SnapshotClass: {FromName: true}
InlineVolumes: [{}]
DriverInfo:
  Name: test.csi.holt.dev
  MaxFileSize: 104857600
  SupportedSizeRange: {Min: 320Mi} # the smallest XFS has 300 MiB
  SupportedFsType: {"": {}, ext4: {}, xfs: {}}
  SupportedMountOption: {noatime: {}}
  TopologyKeys: [csi.example.com/zone]
  StressTestOptions: {NumPods: 4, NumRestarts: 3}
  VolumeSnapshotStressTestOptions: {NumPods: 2, NumSnapshots: 3}
  VolumeModifyStressTestOptions: {NumPods: 4}
  Capabilities:
    block: true
    capacity: true
    controllerExpansion: true
    exec: true
    fsGroup: true
    multiplePVsSameID: true
    multipods: true
    nodeExpansion: true
    offlineExpansion: true
    onlineExpansion: true
    persistence: true
    pvcDataSource: true
    readWriteOncePod: true
    snapshotDataSource: true
    topology: true
    volumeLimits: true
