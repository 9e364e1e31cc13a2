package copies

// Folder is below an agent's data folder, and has a folder for each copy, by the record's name.
// Below the agent's run folder, it has the mount points of the volumes in use.
const Folder = "diskimages"
