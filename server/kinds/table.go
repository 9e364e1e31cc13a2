package kinds

import (
	"slices"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/fsm"
)

const nameColumn = "Name"

// TableColumns returns the columns that kubectl prints: the name, unless the kind has its own Name column, and then the kind's
// columns. A kind without a Row function shows name and age.
func (k *Kind) TableColumns() []metav1.TableColumnDefinition {
	if k.hasNameColumn() {
		return k.Columns
	}
	columns := k.Columns
	if k.Row == nil {
		columns = []metav1.TableColumnDefinition{ageColumn()}
	}
	return append([]metav1.TableColumnDefinition{namedColumn()}, columns...)
}

// namedColumn returns the Name column. A kind lists it among its Columns if its Row fills that cell itself.
func namedColumn() metav1.TableColumnDefinition {
	return metav1.TableColumnDefinition{
		Name: nameColumn, Type: "string", Format: "name", Description: metav1.ObjectMeta{}.SwaggerDoc()["name"],
	}
}

// nameCell returns the object's name, with a mark if the object is the default of its kind.
func nameCell(obj fsm.Value, isDefault bool) string {
	if isDefault {
		return obj.GetName() + " (default)"
	}
	return obj.GetName()
}

// TableRow returns the cells of one object under TableColumns.
func (k *Kind) TableRow(obj fsm.Value, now time.Time) []any {
	if k.Row == nil {
		return []any{obj.GetName(), age(obj, now)}
	}
	cells := k.Row(obj, now)
	if k.hasNameColumn() {
		return cells
	}
	return append([]any{obj.GetName()}, cells...)
}

func (k *Kind) hasNameColumn() bool {
	return slices.ContainsFunc(k.Columns, func(c metav1.TableColumnDefinition) bool { return c.Name == nameColumn })
}
