//! Policies balance by measurement, and say what they have achieved. The servers' own figures are the judge.

mod figures;
mod schedules;
mod seeded;
mod servers;
mod spread;
mod traffic;
