package kv

// EndUser describes an end user to an operator.
type EndUser struct {
	// User is ISSUER:SUBJECT. It is empty for an erased user whose spaces still exist.
	User string `json:"user"`
	// StoredBytes and ContentBytes are what the user's own prefixes and spaces take in tables and in the chunk store.
	StoredBytes  int64 `json:"stored_bytes"`
	ContentBytes int64 `json:"content_bytes"`
	// New says that the account counts towards the share of new accounts.
	New     bool `json:"new"`
	Blocked bool `json:"blocked"`
	// Limits has those that replace the issuer's, by their names in the users file.
	Limits map[string]int64 `json:"limits,omitempty"`
	// Warnings is only in the answer to an EndUserChange. It says what the operator may not have intended.
	Warnings []string `json:"warnings,omitempty"`
}

// EndUserChange changes how one end user is treated. What it leaves out stays as it is.
type EndUserChange struct {
	Blocked *bool `json:"blocked,omitempty"`
	// Established takes the account out of the new ones. With false, its age decides again.
	Established *bool `json:"established,omitempty"`
	// Limits has names and values as in the users file. The value "default" returns to the issuer's limit.
	Limits map[string]string `json:"limits,omitempty"`
}

// EndUserQuery selects end users.
type EndUserQuery struct {
	// ByContent sorts by ContentBytes instead of StoredBytes.
	ByContent bool
	// Exceptions selects only the users on whom an EndUserChange is in effect.
	Exceptions bool
	// Limit is the most users to return. Default 20.
	Limit int
}
