// Command ledger shows whether a volume keeps its acknowledged writes while machines fail.
//
//	ledger collect ADDRESS FOLDER        outside the machines: log what writers report, in FOLDER/NAME.log
//	ledger write ADDRESS NAME NODE FILE  in a pod: append synced records to FILE, and report each
//	ledger judge LOG                     fail if a record was lost, or if two writers overlapped
//
// A writer reports its start, then the records that it finds, then each record that fsync has acknowledged.
// It goes on only when the report is logged. So the order of the log is enough for the judge, which reads no clock.
//
//	TIME WRITER NODE start
//	TIME WRITER NODE found WRITER:LAST...   the file has runs of records; each run has one writer, and ends at LAST
//	TIME WRITER NODE ack NUMBER
package main
