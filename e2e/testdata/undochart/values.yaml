# The version of the release. Each object has it, so every upgrade changes all of them.
version: 1
# What the migration does after it has logged its run.
migration: SELECT 1
