require "sequel"

DB = Sequel.connect(ARGV[0])
DB.extension :pg_array, :pg_json, :pg_range, :pg_enum
Sequel.extension :pg_array_ops, :pg_json_ops, :pg_range_ops
Sequel::Model.plugin :auto_validations
Sequel::Model.plugin :pg_auto_constraint_validations

class Artist < Sequel::Model
  plugin :rcte_tree, key: :mentor_id
  one_to_many :albums, order: :title
  one_to_many :top_albums, class: :Album, order: Sequel.desc(:sold), limit: 1
end

class Album < Sequel::Model
  many_to_one :artist
end

def same(found, wanted)
  raise "found #{found.inspect}, wanted #{wanted.inspect}" unless found == wanted
end

mentor = nil
%w[Ann Bob Cyd].each_with_index do |name, index|
  mentor = Artist.create(name:, genres: ["folk", name], profile: {"age" => 30 + index}, mentor_id: mentor&.id)
  2.times do |n|
    mentor.add_album(title: "#{name} sings #{n}", sold: n, format: "tape", cover: "\0\xff".b,
                     recorded: Date.new(2020 + index)...Date.new(2021 + index))
  end
end
same Artist[name: "Ann"].descendants.map(&:name).sort, %w[Bob Cyd]
same Artist.order(:name).eager(:top_albums).all.map { _1.top_albums[0].title }, ["Ann sings 1", "Bob sings 1", "Cyd sings 1"]
same Artist.eager_graph(:albums).all.sum { _1.albums.size }, 6
same Artist.where(Sequel.pg_array_op(:genres).contains(%w[Bob])).get(:name), "Bob"
same Artist.where(Sequel.pg_jsonb_op(:profile).path_match("$.age > 31")).get(:name), "Cyd"
same Album.where(Sequel.pg_range_op(:recorded).contains(Sequel.cast("2021-06-01", Date))).count, 2
same Album.dataset.full_text_search(:title, "ann & sings", rank: true).count, 2
same Album.first.cover, "\0\xff".b
same Album.where(title: :$title).prepare(:first, :by_title).call(title: "Bob sings 1").sold, 1
same Album.db_schema[:format][:enum_values], %w[vinyl tape]

# The plugin turns the fields of the server's errors into validation errors.
[[{sold: -1}, :sold], [{artist_id: 99}, :artist_id]].each do |values, column|
  Album.first.update(values)
  raise "no error for #{values}"
rescue Sequel::ValidationFailed => e
  same e.errors.keys, [column]
end

4.times.map { Thread.new { 5.times { DB.transaction { Album.for_update.first(id: 1).then { _1.update(sold: _1.sold + 1) } } } } }.each(&:join)
same Album[1].sold, 20
DB.transaction do
  DB[:artists].insert_conflict(target: :name, update: {mentor_id: Sequel[:excluded][:mentor_id]}).insert(name: "Cyd")
  DB.transaction(savepoint: true, rollback: :always) { Artist.dataset.delete }
end
same Artist.where(mentor_id: nil).count, 2
DB[:albums].merge_using(:artists, Sequel[:artists][:id] => :artist_id).merge_update(sold: 7) { {name: "Bob"} }.merge
same Album.where(sold: 7).count, 2
DB.copy_into(:albums, columns: %i[artist_id title], format: :csv, data: (1..200).map { "1,Live #{_1}\n" })
same DB[:albums].order(:id).use_cursor(rows_per_fetch: 50).to_a.size, 206
same DB.copy_table(:artists).lines.size, 3
DB.reset_primary_key_sequence(:albums)
same DB.check_constraints(:albums)[:sold_positive][:columns], [:sold]
same DB.foreign_key_list(:artists, reverse: true).map { _1[:table] }.sort, %i[albums artists]
DB.listen(:news, timeout: 10, after_listen: proc { DB.notify(:news, payload: "out now") }) { |_, _, payload| mentor = payload }
same mentor, "out now"
