package copies

// DirName is the name of a directory in the agent's data directory. It has one subdirectory for each copy, named after the
// record. The directory of the same name in the agent's run directory holds the mount points of the volumes in use.
const DirName = "diskimages"
