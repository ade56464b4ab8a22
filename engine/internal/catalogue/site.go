package catalogue

// KeySite begins the key of a Site record, and the member's name follows. Levels before 13 ignore it.
const KeySite = "e/"

// Site records the site of a member. A member without a record is in the default site.
type Site struct {
	_    struct{} `cbor:",toarray"`
	Name string
}
