// Package recovery backs up the data directories of a running or stopped server and restores them.
//
// A backup contains the state of the metadata store and all devices at one moment, even if the server writes, deletes
// and compacts data at the same time. It is complete, or lists the objects whose data is missing. It contains keys only
// as requested. After a successful restore, a server starts on the directories and has the state of that moment. After
// a failed one, no server starts on them.
//
// Package storage/backup defines the format of backups. This package knows which files a server has, and where backups
// can be stored. It does not know what rows mean: the caller says which blobs they refer to.
package recovery
