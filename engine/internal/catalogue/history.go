package catalogue

// HistoryCleared names an Altered record that belongs to no option. It gets a new value whenever a table's history is
// turned off. A member that was absent until the history was on again thus knows that its entries are void. It is for
// internal use.
const HistoryCleared = "history-cleared"

// HistoryCleared returns the value of a table's record of that name, or "".
func (f *Facts) HistoryCleared(table string, epoch uint64) string {
	if a := f.altered[HistoryCleared+"/"+table]; a.Epoch == epoch {
		return a.Value
	}
	return ""
}
