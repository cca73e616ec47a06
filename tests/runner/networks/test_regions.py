"""The shipped region latency tables are complete, symmetric and physically plausible."""

import math

import pytest

from runner.networks.regions import region_sets

WHERE = {
    "us-east-1": (39.0, -77.5),
    "us-west-2": (45.8, -119.7),
    "ca-central-1": (45.5, -73.6),
    "sa-east-1": (-23.5, -46.6),
    "eu-west-1": (53.3, -6.3),
    "eu-west-2": (51.5, -0.1),
    "eu-west-3": (48.9, 2.4),
    "eu-central-1": (50.1, 8.7),
    "eu-north-1": (59.3, 18.1),
    "eu-south-1": (45.5, 9.2),
    "af-south-1": (-33.9, 18.4),
    "ap-south-1": (19.1, 72.9),
    "ap-southeast-1": (1.4, 103.8),
    "ap-southeast-2": (-33.9, 151.2),
    "ap-northeast-1": (35.7, 139.7),
}
EARTH_KM = 6371
FIBRE_KM_S = 204_000
sets = pytest.mark.parametrize("known", region_sets().values(), ids=lambda s: s.name)


def kilometres(here, there):
    (a, b), (c, d) = ([math.radians(x) for x in WHERE[r]] for r in (here, there))
    inner = math.sin((c - a) / 2) ** 2 + math.cos(a) * math.cos(c) * math.sin((d - b) / 2) ** 2
    return 2 * EARTH_KM * math.asin(math.sqrt(inner))


def test_world_and_europe_region_sets_are_shipped():
    assert set(region_sets()) == {"europe", "world"}
    assert len(region_sets()["world"].places) >= 10


@sets
def test_latency_table_is_complete_and_symmetric(known):
    regions = list(known.places)
    assert set(known.rtt_ms) == {(a, b) for a in regions for b in regions if a != b}
    for (a, b), milliseconds in known.rtt_ms.items():
        assert milliseconds == known.rtt_ms[b, a] > 0
        assert known.one_way_s(a, b) == milliseconds / 2000
    assert known.one_way_s(regions[0], regions[0]) == 0


@sets
def test_latencies_satisfy_the_triangle_inequality_within_5_percent(known):
    for a in known.places:
        for b in known.places:
            for c in known.places:
                if len({a, b, c}) == 3:
                    assert known.rtt_ms[a, c] <= 1.05 * (known.rtt_ms[a, b] + known.rtt_ms[b, c])


@sets
def test_latencies_are_plausible_for_the_speed_of_light_in_fibre(known):
    for (a, b), milliseconds in known.rtt_ms.items():
        least = 2000 * kilometres(a, b) / FIBRE_KM_S
        assert least < milliseconds < 6 * least + 5, (a, b)


@sets
def test_region_set_cites_its_data_source(known):
    assert "2023 and 2024" in known.source
    assert "medians" in known.source
    assert known.about.endswith(".")
