package follower

// StorageError returns the error of the last attempt to store the copy.
func (s *Snapshot) StorageError() error { return s.storageError }
