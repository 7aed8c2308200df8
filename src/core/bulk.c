/* SPDX-License-Identifier: Apache-2.0 */
/* bulk.c - the filters of a sink that has very many */
#include "core/bulk.h"

#include "core/common/core.h"
#include "route/router.h"

struct Bulk {
	Hashed         *set;
	Outline         outline; /* of all filters in `set` */
	Outline         listed;  /* of those that were added since the list began */
	bool            is_listing;
	BulkOutlineFunc on_outline;
	void           *data;
};

Bulk *
bulk_new(VmqAddr sink, uint8_t grant_flags, BulkOutlineFunc on_outline, void *data)
{
	Bulk *bulk = g_new0(Bulk, 1);

	bulk->set = router_open_hashed(core.router,
	                               &(Match){.addr = sink, .qos = 2, .flags = grant_flags});
	bulk->on_outline = on_outline;
	bulk->data = data;
	return bulk;
}

void
bulk_free(Bulk *bulk)
{
	if (bulk == NULL)
		return;
	router_close_hashed(core.router, bulk->set);
	outline_clear(&bulk->outline);
	outline_clear(&bulk->listed);
	g_free(bulk);
}

bool
bulk_add(Bulk *bulk, const char *filter)
{
	HashedFilter hashed;

	if (!hashed_read_filter(filter, &hashed) || !hashed_has_room(bulk->set, hashed) ||
	    (bulk->is_listing && outline_add(&bulk->listed, filter) == OUTLINE_REFUSED))
		return false;

	OutlineChange change = outline_add(&bulk->outline, filter);

	if (change == OUTLINE_REFUSED)
		return false;
	if (change == OUTLINE_WIDENED)
		bulk->on_outline(bulk->data, &bulk->outline);
	if (!hashed_mark(bulk->set, hashed))
		router_add_hashed(core.router, bulk->set, hashed);
	return true;
}

void
bulk_remove(Bulk *bulk, const char *filter)
{
	HashedFilter hashed;

	if (!hashed_read_filter(filter, &hashed) || !hashed_has(bulk->set, hashed))
		return;
	router_remove_hashed(core.router, bulk->set, hashed);
	if (hashed_count(bulk->set) > 0)
		return;
	outline_clear(&bulk->outline);
	outline_clear(&bulk->listed);
	bulk->on_outline(bulk->data, &bulk->outline);
}

void
bulk_begin_list(Bulk *bulk)
{
	hashed_clear_marks(bulk->set);
	outline_clear(&bulk->listed);
	bulk->is_listing = true;
}

void
bulk_end_list(Bulk *bulk)
{
	if (!bulk->is_listing)
		return;
	bulk->is_listing = false;
	if (!hashed_is_all_marked(bulk->set))
		router_sweep_hashed(core.router, bulk->set);
	outline_clear(&bulk->outline);
	bulk->outline = bulk->listed;
	bulk->listed = (Outline){0};
	bulk->on_outline(bulk->data, &bulk->outline);
}

size_t
bulk_count(const Bulk *bulk)
{
	return hashed_count(bulk->set);
}
