"""A client of kvnode's HTTP API. Start with Client, or with kvnode.asyncio.Client."""

from ._blocking._client import Client
from ._blocking._lock import Lock
from ._blocking._lock_key import LockWatch
from ._blocking._reply import Reply
from ._blocking._spaces import Spaces
from ._blocking._table import Table
from ._blocking._watch import Watch
from ._conflicts import Conflict, OpenConflict, Settlement
from ._encoding import Data, Value
from ._errors import (
    AccessError, CommittedError, ConflictError, FunctionError, KvnodeError, LockHeldError, LockLostError,
    NotFoundError, OutcomeUnknownError, PartialWriteError, StaleContextError, UnavailableError, UnconfirmedSaveError,
)
from ._history import (
    Difference, Edit, EditFeedPage, EditGroup, EditPage, FeedEdit, Revision, Undone, UndoneKey, UndoReport,
)
from ._identity import Grant, HeldPrefix, Identity
from ._lock_record import LockHolder
from ._management import Handler, Index, Job, PluginInfo
from ._options import Condition, Query, ReadOptions, Step, TableOptions, Txn, WriteOptions
from ._overlaps import OverlapReport, OverlapSide
from ._results import Author, Change, Content, Deleted, Entry, Page, Sibling, State, TxnResult, Written
from ._sharing import ErasedUser, Invitation, Member, Space
from ._sites import Site, SiteRisk

__all__ = [
    "AccessError", "Author", "Change", "Client", "CommittedError", "Condition", "Conflict", "ConflictError", "Content",
    "Data", "Deleted", "Difference", "Edit", "EditFeedPage", "EditGroup", "EditPage", "Entry", "ErasedUser", "FeedEdit",
    "FunctionError", "Grant", "Handler", "HeldPrefix", "Identity", "Index", "Invitation", "Job", "KvnodeError", "Lock",
    "LockHeldError", "LockHolder", "LockLostError", "LockWatch", "Member", "NotFoundError", "OpenConflict",
    "OutcomeUnknownError", "OverlapReport", "OverlapSide", "Page", "PartialWriteError", "PluginInfo", "Query",
    "ReadOptions", "Reply", "Revision", "Settlement", "Sibling", "Site", "SiteRisk", "Space", "Spaces",
    "StaleContextError", "State", "Step", "Table", "TableOptions", "Txn", "TxnResult", "UnavailableError",
    "UnconfirmedSaveError", "UndoReport", "Undone", "UndoneKey", "Value", "Watch", "WriteOptions", "Written",
]
