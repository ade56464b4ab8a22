package kv

import "context"

// Archivist is the former name of [BackupRestorer].
//
// Deprecated: Use BackupRestorer.
type Archivist = BackupRestorer

// Basis is the former name of [VersionInfo].
//
// Deprecated: Use VersionInfo.
type Basis = VersionInfo

// CheckedLaw is the former name of [CheckedProperty].
//
// Deprecated: Use CheckedProperty.
type CheckedLaw = CheckedProperty

// Converser is the former name of [InteractiveTransactor].
//
// Deprecated: Use InteractiveTransactor.
type Converser = InteractiveTransactor

// CopyStatus is the former name of [ReplicaStatus].
//
// Deprecated: Use ReplicaStatus.
type CopyStatus = ReplicaStatus

// Discerner is the former name of [StrongTableReporter].
//
// Deprecated: Use StrongTableReporter.
type Discerner = StrongTableReporter

// Electorate is the former name of [VoterManager].
//
// Deprecated: Use VoterManager.
type Electorate = VoterManager

// Holding is the former name of [MemberVersions].
//
// Deprecated: Use MemberVersions.
type Holding = MemberVersions

// LawState is the former name of [PropertyState].
//
// Deprecated: Use PropertyState.
type LawState = PropertyState

// Rescuer is the former name of [Recoverer].
//
// Deprecated: Use Recoverer.
type Rescuer = Recoverer

// Terms is the former name of [CallOptions].
//
// Deprecated: Use CallOptions.
type Terms = CallOptions

// OnDisc is the former name of [OnDisk].
//
// Deprecated: Use OnDisk.
const OnDisc = OnDisk

// LawHeld is the former name of [PropertyHeld].
//
// Deprecated: Use PropertyHeld.
const LawHeld = PropertyHeld

// LawBroken is the former name of [PropertyBroken].
//
// Deprecated: Use PropertyBroken.
const LawBroken = PropertyBroken

// LawNotApplicable is the former name of [PropertyNotApplicable].
//
// Deprecated: Use PropertyNotApplicable.
const LawNotApplicable = PropertyNotApplicable

// WithTerms is the former name of [WithCallOptions].
//
// Deprecated: Use WithCallOptions.
func WithTerms(ctx context.Context, t CallOptions) context.Context { return WithCallOptions(ctx, t) }

// TermsOf is the former name of [CallOptionsOf].
//
// Deprecated: Use CallOptionsOf.
func TermsOf(ctx context.Context) CallOptions { return CallOptionsOf(ctx) }
