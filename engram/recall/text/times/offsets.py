"""Decides by which clock a message is dated: its own offset from UTC, so that a trip moves no day, or else the prompt's zone. Pure."""

from collections.abc import Iterable
from datetime import UTC, tzinfo
from operator import attrgetter

from engram.projections.primary.rows import MessageRow
from engram.projections.primary.utc_offsets import StampedTime
from engram.util.time_zones import MINUTE_MS, OverridingZone, make_fixed_zone, to_local_ms


def to_stamped_ms(message: MessageRow) -> int:
    """Return the time of a message as its client wrote it; in UTC without an offset."""
    return message.when_ms + MINUTE_MS * (message.utc_offset_min or 0)


def get_own_offset_min(message: MessageRow) -> int | None:
    """Return the offset that a message may be dated by. On an answer, `+00:00` is the clock of a server."""
    return message.utc_offset_min if message.utc_offset_min or message.role == "user" else None


def to_message_local_ms(message: MessageRow, time_zone: tzinfo) -> int:
    """Return what the clocks showed where a message was said."""
    if get_own_offset_min(message) is None or isinstance(time_zone, OverridingZone):
        return to_local_ms(message.when_ms, time_zone)
    return to_stamped_ms(message)


def weigh_requested_zone(requested: tzinfo, latest: StampedTime | None) -> tzinfo:
    """Return the zone of a request, which overrides all offsets unless that of the user's `latest` message agrees with it.

    Many apps stamp every message with their server's offset. `+00:00` is the commonest of those, so it proves nothing.
    """
    if requested is UTC:  # the offset of a server's `now`; a zone that is named "UTC" is another object
        return requested
    if latest is None or not latest.offset_min:
        return OverridingZone(requested)
    return requested if _agrees(requested, latest) else OverridingZone(requested)


def choose_unrequested_zone(machine: tzinfo | None, latest: StampedTime) -> tzinfo:
    """Return the offset of the user's `latest` message; the `machine`'s zone, which says more, unless that contradicts it."""
    if machine is None or (latest.offset_min and not _agrees(machine, latest)):
        return make_fixed_zone(latest.offset_min)
    return weigh_requested_zone(machine, latest)


def _agrees(time_zone: tzinfo, stamp: StampedTime) -> bool:
    return to_local_ms(stamp.at_ms, time_zone) == stamp.at_ms + MINUTE_MS * stamp.offset_min


def infer_utc_offset_min(messages: Iterable[MessageRow]) -> int:
    """Return the user's UTC offset in minutes, from the latest of `messages` that has one; else 0.

    Messages of the user count first: others have the time of a server, which may be in another time zone.
    """
    with_offset = [message for message in messages if message.utc_offset_min is not None]
    from_user = [message for message in with_offset if message.role == "user"]
    latest = max(from_user or with_offset, key=attrgetter("ordinal"), default=None)
    return 0 if latest is None or latest.utc_offset_min is None else latest.utc_offset_min
