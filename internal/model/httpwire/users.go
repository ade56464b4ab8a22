package httpwire

import "github.com/kvnode/kvnode/kv"

// EndUsersJSON is the list of end users.
type EndUsersJSON struct {
	Users []kv.EndUser `json:"users"`
}

// SpaceNameJSON renames a space.
type SpaceNameJSON struct {
	Name *string `json:"name"`
}

// JoinJSON redeems an invitation to a space.
type JoinJSON struct {
	Code       string `json:"code"`
	MemberName string `json:"member_name,omitempty"`
}

// SpaceMembersJSON lists the members of a space. M is spaces.Member, whose package lies above this one.
type SpaceMembersJSON[M any] struct {
	Members []M `json:"members"`
}

// InvitationsJSON lists the invitations to a space. I is spaces.Invitation.
type InvitationsJSON[I any] struct {
	Invitations []I `json:"invitations"`
}
